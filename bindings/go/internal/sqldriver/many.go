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

// partSize is the number of bytes in its values from which on a round trip takes no further row.
const partSize = 4 << 20

// ExecMany runs a statement with each row of arguments that next returns before io.EOF. It sends a batch in one round
// trip, and returns the number of rows changed. An error names the row, counted from 1.
func (c *Conn) ExecMany(ctx context.Context, query string, next func() ([]interface{}, error)) (int64, error) {
	many, batch := capi.NewMany(), c.conn.RowsInFlight()
	for ended := false; !ended; {
		statements := make([]capi.Statement, 0, batch)
		for size := 0; len(statements) < batch && size < partSize; {
			args, err := next()
			if ended = errors.Is(err, io.EOF); ended {
				break
			}
			if err != nil {
				return many.Changed(), many.Ended(err)
			}
			params, err := c.toParameters(args)
			if err == nil {
				// next may use the same memory for the next row.
				params, err = c.conn.KeepParams(ctx, query, params)
			}
			if err != nil {
				return many.Changed(), inRow(many.Sent()+len(statements)+1, c.fail(many.Ended(err)))
			}
			for i := range params {
				size += len(params[i].Bytes)
			}
			statements = append(statements, capi.Statement{SQL: query, Args: params})
		}
		if len(statements) == 0 {
			break
		}
		if err := c.conn.ExecMany(ctx, statements, many); err != nil {
			return many.Changed(), inRow(many.Failed(), c.fail(err))
		}
	}
	return many.Changed(), nil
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

func inRow(number int, err error) error {
	return fmt.Errorf("row %d: %w", number, err)
}
