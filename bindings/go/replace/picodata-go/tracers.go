package picodata

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

// tracers has the program's tracer under each interface that it implements. The dialer calls a pgx.ConnectTracer.
type tracers struct {
	query   pgx.QueryTracer
	batch   pgx.BatchTracer
	prepare pgx.PrepareTracer
	acquire pgxpool.AcquireTracer
	release pgxpool.ReleaseTracer
	// conn and pool are what a tracer is given. They are closed, and have the configuration. pool is nil if no method
	// takes one.
	conn *pgx.Conn
	pool *pgxpool.Pool
}

func newTracers(config *pgxpool.Config, conn *pgx.Conn) (tracers, error) {
	t := tracers{query: config.ConnConfig.Tracer, conn: conn}
	t.batch, _ = t.query.(pgx.BatchTracer)
	t.prepare, _ = t.query.(pgx.PrepareTracer)
	t.acquire, _ = t.query.(pgxpool.AcquireTracer)
	t.release, _ = t.query.(pgxpool.ReleaseTracer)
	if t.acquire == nil && t.release == nil {
		return t, nil
	}
	// Without a minimum, a pool of pgx opens no connection by itself.
	config = config.Copy()
	config.MinConns = 0
	var err error
	if t.pool, err = pgxpool.NewWithConfig(context.Background(), config); err == nil {
		t.pool.Close()
	}
	return t, err
}
