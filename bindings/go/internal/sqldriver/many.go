package sqldriver

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"

	"github.com/quorate/quorate/bindings/go/internal/capi"
	"github.com/quorate/quorate/bindings/go/internal/value"
)

// batch is the number of statements that are sent to the server at once.
const batch = 256

// ExecMany runs a statement with each row of arguments that next returns before io.EOF. It sends a batch in one round
// trip, and returns the number of rows changed. An error names the row, counted from 1.
func (c *Conn) ExecMany(ctx context.Context, query string, next func() ([]interface{}, error)) (int64, error) {
	changed, row, ended := int64(0), 0, false
	// Outside of a transaction, a row that was written stays.
	final, applied := !c.conn.InTransaction(), false
	whole := func(err error) error {
		if final && applied {
			return capi.WithOutcome(err, capi.Unknown)
		}
		return err
	}
	for !ended {
		statements := make([]capi.Statement, 0, batch)
		for len(statements) < batch && !ended {
			args, err := next()
			if errors.Is(err, io.EOF) {
				ended = true
				break
			}
			if err != nil {
				return changed, whole(err)
			}
			params, err := c.toParameters(args)
			if err == nil {
				// next may use the same memory for the next row.
				params, err = c.conn.KeepParams(ctx, query, params)
			}
			if err != nil {
				return changed, inRow(row+len(statements), c.fail(whole(err)))
			}
			statements = append(statements, capi.Statement{SQL: query, Args: params})
		}
		if len(statements) == 0 {
			break
		}
		count, at, err := c.sendAll(ctx, statements, &applied)
		changed += count
		if err != nil {
			return changed, inRow(row+at, c.fail(whole(err)))
		}
		row += len(statements)
	}
	return changed, nil
}

// sendAll sends statements at once. It returns the first error among the results, with the index of its statement.
// Later statements may have been applied, and are counted. It sets applied if a statement was applied, or may have been.
func (c *Conn) sendAll(ctx context.Context, statements []capi.Statement, applied *bool) (changed int64, at int, err error) {
	results, err := c.conn.SendBatch(ctx, statements)
	if err != nil {
		return 0, 0, err
	}
	for i := range statements {
		result, failed := results.Exec()
		changed += int64(result.RowsAffected)
		*applied = *applied || failed == nil || capi.MayBeApplied(failed)
		if failed != nil && err == nil {
			at, err = i, failed
		}
	}
	if closed := results.Close(); err == nil {
		err = closed
	}
	return changed, at, err
}

// toParameters converts arguments as database/sql would.
func (c *Conn) toParameters(args []interface{}) ([]value.Value, error) {
	converted := make([]driver.NamedValue, len(args))
	for i, arg := range args {
		converted[i] = driver.NamedValue{Ordinal: i + 1, Value: arg}
		if name, ok := arg.(sql.NamedArg); ok {
			converted[i].Name, converted[i].Value = name.Name, name.Value
		}
		if err := c.CheckNamedValue(&converted[i]); err != nil {
			return nil, err
		}
	}
	return c.toValues(converted)
}

func inRow(index int, err error) error {
	return fmt.Errorf("row %d: %w", index+1, err)
}
