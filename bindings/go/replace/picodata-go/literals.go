package picodata

import (
	"context"
	"io"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgproto3"
)

// In the mode SimpleProtocol, pgx writes the arguments into the text. Programs use it where a server takes no parameter, as
// in SET. pgx does not export the function for that, so it runs the statement on a connection without a server.

const (
	// quotingSettings are the two ParameterStatus messages without which pgx writes no literals.
	quotingSettings = "S\x00\x00\x00\x23standard_conforming_strings\x00on\x00S\x00\x00\x00\x19client_encoding\x00UTF8\x00"
	// emptyAnswer is EmptyQueryResponse and ReadyForQuery.
	emptyAnswer = "I\x00\x00\x00\x04Z\x00\x00\x00\x05I"
	// headerSize is the size of the type and the length of a message.
	headerSize = 5
)

// emptyAnswers repeats emptyAnswer without an end.
type emptyAnswers struct{ rest strings.Reader }

func (e *emptyAnswers) Read(data []byte) (int, error) {
	if e.rest.Len() == 0 {
		e.rest.Reset(emptyAnswer)
	}
	return e.rest.Read(data)
}

// quoter is an open connection without a server, and what pgx has sent on it.
type quoter struct {
	conn *pgx.Conn
	sent *writeCounter
}

// withLiterals returns a statement of the mode SimpleProtocol with its arguments in its text, and any other as it is.
func (p *Pool) withLiterals(ctx context.Context, s statement) (statement, error) {
	if s.mode != pgx.QueryExecModeSimpleProtocol || len(s.args) == 0 {
		return s, nil
	}
	codec, err := p.codecs.take(ctx)
	if err != nil {
		return s, err
	}
	defer p.codecs.give(codec)
	if codec.quoter == nil {
		replies := io.MultiReader(strings.NewReader(quotingSettings+loggedIn), new(emptyAnswers))
		conn, sent, err := offlineConn(ctx, p.config, p.codecs.defaults, replies)
		if err != nil {
			return s, err
		}
		codec.quoter = &quoter{conn, sent}
	}
	if _, err := codec.quoter.conn.Exec(context.Background(), s.sql, append([]any{s.mode}, s.args...)...); err != nil {
		return s, err
	}
	var query pgproto3.Query
	if err := query.Decode(codec.quoter.sent.last[headerSize:]); err != nil || strings.Contains(query.String, `\`) {
		// A NUL ends the text early, and what a backslash means depends on a setting of the session. The server binds these.
		return s, nil
	}
	return statement{sql: query.String, mode: s.mode}, nil
}
