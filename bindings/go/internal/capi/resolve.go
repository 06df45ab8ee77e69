package capi

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/quorate/quorate/bindings/go/internal/value"
)

// The form of some parameters depends on the type that the server gives them: a time.Duration is an interval or a
// number. Only for these is the statement prepared first, which a connection does only once for each text.

func isOpen(args []value.Value) bool {
	for i := range args {
		if args[i].ForType != nil {
			return true
		}
	}
	return false
}

func haveDefaults(args []value.Value) bool {
	for i := range args {
		if args[i].ForType != nil && !args[i].HasDefault {
			return false
		}
	}
	return true
}

// isAboutStatement reports whether the server could not make sense of a statement: it knows no such table or schema, or
// cannot infer a type. Picodata calls all of these internal errors.
func isAboutStatement(err error) bool {
	var failure interface{ SQLState() string }
	if !errors.As(err, &failure) {
		return false
	}
	state := failure.SQLState()
	return strings.HasPrefix(state, "42") || state == "3F000" || state == "XX000"
}

// resolveParams converts the parameters of a statement to the form that their types need.
func (c *Conn) resolveParams(ctx context.Context, sql string, args []value.Value) ([]value.Value, error) {
	if !isOpen(args) {
		return args, nil
	}
	_, types, err := c.prepare(ctx, sql)
	// An earlier statement of a batch may create the table. Otherwise, running the statement reports the error again, but
	// not in a transaction, which the error has aborted.
	if err != nil && (!haveDefaults(args) || !isAboutStatement(err) || c.InTransaction()) {
		return nil, err
	}
	var named map[string]int
	if args[0].Name != "" {
		named = parameterIndexes(sql)
	}
	resolved := append([]value.Value(nil), args...)
	for i := range resolved {
		if resolved[i].ForType == nil {
			continue
		}
		var number uint32
		index, isKnown := i, true
		if args[i].Name != "" {
			index, isKnown = named[args[i].Name]
		}
		if isKnown && index < len(types) {
			if number, err = c.baseType(ctx, types[index]); err != nil {
				return nil, err
			}
		}
		if resolved[i], err = args[i].ForType(number); err != nil {
			return nil, err
		}
		resolved[i].Name = args[i].Name
	}
	return resolved, nil
}

// baseType returns a type without its domains. The server reports a domain for a column that is written, but the type
// beneath it for one that is compared, and a value must have the same form for both.
func (c *Conn) baseType(ctx context.Context, number uint32) (uint32, error) {
	if number < value.FirstOwnType {
		return number, nil
	}
	if base, ok := c.bases.Load(number); ok {
		return base.(uint32), nil
	}
	rows, err := c.Query(ctx, fmt.Sprintf("SELECT typbasetype FROM pg_catalog.pg_type WHERE oid = '%d'", number), nil)
	if err != nil {
		return 0, err
	}
	base := number
	if rows.Next() && rows.Cell(0).Int() != 0 {
		base = uint32(rows.Cell(0).Int())
	}
	if err = rows.Close(); err == nil {
		err = rows.Err()
	}
	if err == nil && base != number {
		base, err = c.baseType(ctx, base)
	}
	if err == nil {
		c.bases.Store(number, base)
	}
	return base, err
}

// KeepParams returns the parameters of a statement that is sent later. They share no memory with the program's.
func (c *Conn) KeepParams(ctx context.Context, sql string, args []value.Value) ([]value.Value, error) {
	resolved, err := c.resolveParams(ctx, sql, args)
	if err != nil {
		return nil, err
	}
	kept := append([]value.Value(nil), resolved...)
	for i := range kept {
		// Others have been copied already.
		if kind := kept[i].Kind; kind == value.Blob || kind == value.JSON {
			kept[i].Bytes = append([]byte{}, kept[i].Bytes...)
		}
	}
	return kept, nil
}

func (c *Conn) resolveAllParams(ctx context.Context, statements []Statement) ([]Statement, error) {
	resolved := statements
	for i := range statements {
		if !isOpen(statements[i].Args) {
			continue
		}
		args, err := c.resolveParams(ctx, statements[i].SQL, statements[i].Args)
		if err != nil {
			return nil, err
		}
		if &resolved[0] == &statements[0] {
			resolved = append([]Statement(nil), statements...)
		}
		resolved[i].Args = args
	}
	return resolved, nil
}

func (p *Pool) resolveParams(ctx context.Context, sql string, args []value.Value) ([]value.Value, error) {
	if !isOpen(args) {
		return args, nil
	}
	resolved, err := p.resolveAllParams(ctx, []Statement{{sql, args}})
	if err != nil {
		return nil, err
	}
	return resolved[0].Args, nil
}

func (p *Pool) resolveAllParams(ctx context.Context, statements []Statement) ([]Statement, error) {
	open := false
	for i := range statements {
		open = open || isOpen(statements[i].Args)
	}
	if !open {
		return statements, nil
	}
	c, err := p.Acquire(ctx)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	return c.resolveAllParams(ctx, statements)
}
