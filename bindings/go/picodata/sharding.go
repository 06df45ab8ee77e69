package picodata

import (
	"context"

	"github.com/quorate/quorate/bindings/go/internal/capi"
)

// ShardingKey is the set of columns by which the rows of a table are distributed over the instances. It returns the
// bucket of a row, and connections to the instance that stores it.
//
//	key, err := pool.ShardingKey(ctx, "orders")
//	conn, err := key.Acquire(ctx, 42)
//	defer conn.Release()
//	tag, err := conn.Exec(ctx, "UPDATE orders SET paid = true WHERE id = $1", 42)
//
// A statement that runs there needs no hop within the cluster; any other instance can run it, too. So a stale key only
// makes statements slower. During rebalancing, a row that is written may not be found by its key; see
// Pool.WaitBalanced. A key describes the table as it was when the key was requested; requesting it again costs no round
// trip while the schema is the same. A ShardingKey is safe for concurrent use, and needs no Close.
//
// The values of the key's columns are passed by position, in the order of Columns, or by name, with sql.Named. A
// value must have the column's type, except that an integer can be used for a double or a decimal.
type ShardingKey struct{ native *capi.ShardingKey }

// ShardingKey returns the sharding key of a table, whose name is written as in the table _pico_table. A cached key is
// returned immediately; otherwise it is read over a connection of the pool.
//
// The error is of kind quorate.KindUnsupported if the table is global, if the server is plain PostgreSQL, or if it is
// older than 25.5.1 and the user may not read _pico_tier either. It is of kind quorate.KindDatabase if the table does
// not exist.
func (p *Pool) ShardingKey(ctx context.Context, table string) (*ShardingKey, error) {
	native, err := p.native.ShardingKey(ctx, table)
	if err != nil {
		return nil, err
	}
	return &ShardingKey{native}, nil
}

// Table returns the name of the table.
func (k *ShardingKey) Table() string { return k.native.Table }

// Tier returns the tier that stores the table's buckets.
func (k *ShardingKey) Tier() string { return k.native.Tier }

// Columns returns the names of the columns, in the order in which values are passed by position.
func (k *ShardingKey) Columns() []string { return append([]string(nil), k.native.Columns...) }

// Bucket returns the bucket of a row with these values in the columns of the key, a number from 1 to the number of
// buckets of the tier. It never blocks.
//
// The error is of kind quorate.KindMisuse if a column has no value, has two, or does not exist. It is of kind
// quorate.KindConversion if a value does not have its column's type, or is a decimal that the server would round. Both
// errors name the column. It is a ParameterError if a value cannot be sent at all.
func (k *ShardingKey) Bucket(values ...any) (uint64, error) {
	params, err := toNamedValues(values)
	if err != nil {
		return 0, err
	}
	return k.native.Bucket(params)
}

// Acquire checks out a connection to the master instance of the bucket for these key values. It must be returned with
// Release. If that instance is not known, cannot be reached, is excluded by the pool's role and tier, or has no free
// connection, the connection is to any instance.
//
// It returns the same errors as Bucket and Pool.Acquire.
func (k *ShardingKey) Acquire(ctx context.Context, values ...any) (*Conn, error) {
	params, err := toNamedValues(values)
	if err != nil {
		return nil, err
	}
	native, err := k.native.Acquire(ctx, params)
	if err != nil {
		return nil, err
	}
	return &Conn{native}, nil
}
