package picodata

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/picodata/picodata-go/logger"
	"github.com/quorate/quorate/bindings/go/picodata/wire"
)

// call is one statement or batch of a program. It runs on the pool, which knows the best instance for it, unless it has
// needed a connection before.
type call struct {
	pool *Pool
	conn wire.Conn
	// isHeld reports whether conn is checked out.
	isHeld bool
	// room is memory for parameters.
	room []wire.Value
}

// begin checks out the connection at once if a tracer wants to know of that.
func (c *call) begin(ctx context.Context) error {
	trace := &c.pool.trace
	if trace.pool == nil {
		return nil
	}
	if trace.acquire == nil {
		return c.hold(ctx)
	}
	ctx = trace.acquire.TraceAcquireStart(ctx, trace.pool, pgxpool.TraceAcquireStartData{})
	end := pgxpool.TraceAcquireEndData{Err: c.hold(ctx)}
	if end.Err == nil {
		end.Conn = trace.conn
	}
	trace.acquire.TraceAcquireEnd(ctx, trace.pool, end)
	return end.Err
}

// hold checks out a connection, unless the call has one.
func (c *call) hold(ctx context.Context) (err error) {
	if !c.isHeld {
		c.conn, err = c.pool.native.Acquire(ctx)
		c.isHeld = err == nil
	}
	return c.pool.pgxError(err)
}

// end returns the connection to the pool, if the call has one.
func (c *call) end() {
	if !c.isHeld {
		return
	}
	c.isHeld = false
	if trace := &c.pool.trace; trace.release != nil {
		trace.release.TraceRelease(trace.pool, pgxpool.TraceReleaseData{Conn: trace.conn})
	}
	if err := c.conn.Release(); err != nil {
		logger.Log(logger.LevelDebug, "a connection was closed instead of being returned to the pool: %v", err)
	}
}

// statement is a text with its arguments, without the first ones that are options.
type statement struct {
	sql  string
	args []any
	mode pgx.QueryExecMode
}

// isUntyped reports whether arguments are encoded by their own types, and not by those of the parameters.
func isUntyped(mode pgx.QueryExecMode) bool {
	return mode == pgx.QueryExecModeExec || mode == pgx.QueryExecModeSimpleProtocol
}

// newStatement applies the options at the start of args.
func (p *Pool) newStatement(ctx context.Context, sql string, args []any) (statement, error) {
	s := statement{sql: sql, args: args, mode: p.config.ConnConfig.DefaultQueryExecMode}
	var rewriter pgx.QueryRewriter
options:
	for ; len(s.args) > 0; s.args = s.args[1:] {
		switch option := s.args[0].(type) {
		case pgx.QueryExecMode:
			if s.mode = option; option < pgx.QueryExecModeCacheStatement || option > pgx.QueryExecModeSimpleProtocol {
				return s, fmt.Errorf("unknown QueryExecMode: %v", option)
			}
		case pgx.QueryResultFormats, pgx.QueryResultFormatsByOID:
			return s, fmt.Errorf("%T is not supported by quorate's replacement for picodata-go; FieldDescriptions has the formats", option)
		case pgx.QueryRewriter:
			rewriter = option
		default:
			break options
		}
	}
	if rewriter == nil {
		return s, nil
	}
	codec, err := p.codecs.take(ctx)
	if err != nil {
		return s, err
	}
	defer p.codecs.give(codec)
	if s.sql, s.args, err = rewriter.RewriteQuery(ctx, codec.conn, sql, s.args); err != nil {
		return s, fmt.Errorf("rewrite query failed: %w", err)
	}
	return s, nil
}

// bind returns the parameters of a statement. An error in its text is found here, unless it is untyped.
func (c *call) bind(ctx context.Context, s statement) ([]wire.Value, error) {
	p := c.pool
	if isUntyped(s.mode) {
		return c.encode(ctx, nil, s.args)
	}
	types := p.types.get(s.sql)
	if types == nil {
		var err error
		if types, err = c.describe(ctx, s.sql, ""); err != nil {
			return nil, err
		}
	}
	values, refused := c.encode(ctx, types, s.args)
	if refused == nil || len(types) != len(s.args) {
		return values, refused
	}
	// The table may have changed. A connection asks the server only about a text that it has not prepared, so blanks make
	// it a new one.
	blanks := strings.NewReplacer("0", " ", "1", "\n").Replace(strconv.FormatUint(p.refusals.Add(1), 2))
	current, err := c.describe(ctx, s.sql, blanks)
	if err != nil || slices.Equal(current, types) {
		return nil, refused
	}
	return c.encode(ctx, current, s.args)
}

// describe asks a connection for the types of the parameters of a text, which it gets with blanks after it.
func (c *call) describe(ctx context.Context, sql, blanks string) (types []uint32, err error) {
	if err := c.hold(ctx); err != nil {
		return nil, err
	}
	p := c.pool
	if p.trace.prepare != nil {
		ctx = p.trace.prepare.TracePrepareStart(ctx, p.trace.conn, pgx.TracePrepareStartData{SQL: sql})
		defer func() { p.trace.prepare.TracePrepareEnd(ctx, p.trace.conn, pgx.TracePrepareEndData{Err: err}) }()
	}
	if types, err = c.conn.ParameterTypes(ctx, sql+blanks); err != nil {
		return nil, p.pgxError(err)
	}
	p.types.put(sql, types)
	return types, nil
}

func (c *call) query(ctx context.Context, sql string, values []wire.Value) (wire.Rows, error) {
	if c.isHeld {
		if err := c.conn.CheckPoolCall(sql); err != nil {
			return wire.Rows{}, err
		}
		return c.conn.Query(ctx, sql, values)
	}
	return c.pool.native.Query(ctx, sql, values)
}

func (c *call) sendBatch(ctx context.Context, statements []wire.Statement) (wire.Results, error) {
	if c.isHeld {
		if err := c.conn.CheckPoolBatch(statements); err != nil {
			return wire.Results{}, err
		}
		return c.conn.SendBatch(ctx, statements)
	}
	return c.pool.native.SendBatch(ctx, statements)
}

// exec runs a text, which may have several statements if it has no arguments, and returns the last command tag.
func (c *call) exec(ctx context.Context, sql string, args []any) (tag string, err error) {
	p := c.pool
	s, err := p.newStatement(ctx, sql, args)
	if err == nil {
		s, err = p.withLiterals(ctx, s)
	}
	if err != nil {
		return "", err
	}
	var values []wire.Value
	if len(s.args) > 0 {
		if values, err = c.bind(ctx, s); err != nil {
			return "", err
		}
	} else if !isAboutRows(wire.Command(s.sql)) {
		if err := c.hold(ctx); err != nil {
			return "", err
		}
		if err := c.conn.CheckPoolCall(s.sql); err != nil {
			return "", p.pgxError(err)
		}
		// It may change a table.
		defer p.types.clear()
		tag, err = c.conn.Exec(ctx, s.sql)
		return tag, p.pgxError(err)
	}
	native, err := c.query(ctx, s.sql, values)
	if err == nil {
		// Closing them early may stop the statement.
		for native.Next() {
		}
		tag, err = native.Close()
	}
	return tag, p.pgxError(err)
}

func isAboutRows(command string) bool {
	return command == "SELECT" || command == "INSERT" || command == "UPDATE" || command == "DELETE"
}
