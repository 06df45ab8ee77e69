package compat

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	replacement "github.com/picodata/picodata-go"
	"github.com/quorate/quorate/bindings/go/internal/testcluster"
)

// promptly fails unless f returns long before any time limit of a connection.
func promptly(t *testing.T, what string, f func()) {
	t.Helper()
	done, began := make(chan struct{}), time.Now()
	go func() {
		defer close(done)
		f()
	}()
	select {
	case <-done:
		t.Log(what, "took", time.Since(began))
	case <-time.After(1900 * time.Millisecond):
		t.Fatal(what, "waits for the silent instance")
	}
}

// silence makes all instances but the first host silent, in one of several ways.
type silence struct {
	seed string
	// begun and waiting count the waits for a context.
	begun, waiting atomic.Int32
}

func (s *silence) wait(ctx context.Context) error {
	s.waiting.Add(1)
	s.begun.Add(1)
	defer s.waiting.Add(-1)
	<-ctx.Done()
	return ctx.Err()
}

// unanswered returns the address of a socket that accepts connections and sends nothing.
func unanswered(t *testing.T) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	return listener.Addr().String()
}

func (s *silence) accept(t *testing.T, c *pgxpool.Config) {
	dial, mute := c.ConnConfig.DialFunc, unanswered(t)
	c.ConnConfig.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		if address != s.seed {
			s.begun.Add(1)
			address = mute
		}
		return dial(ctx, network, address)
	}
}

var silences = map[string]func(*silence, *testing.T, *pgxpool.Config){
	"DialFunc": func(s *silence, _ *testing.T, c *pgxpool.Config) {
		dial := c.ConnConfig.DialFunc
		c.ConnConfig.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
			if address != s.seed {
				return nil, s.wait(ctx)
			}
			return dial(ctx, network, address)
		}
	},
	"LookupFunc": func(s *silence, _ *testing.T, c *pgxpool.Config) {
		c.BeforeConnect = func(_ context.Context, c *pgx.ConnConfig) error {
			if addressOf(c) != s.seed {
				c.LookupFunc = func(ctx context.Context, _ string) ([]string, error) { return nil, s.wait(ctx) }
			}
			return nil
		}
	},
	"BeforeConnect": func(s *silence, _ *testing.T, c *pgxpool.Config) {
		c.BeforeConnect = func(ctx context.Context, c *pgx.ConnConfig) error {
			if addressOf(c) != s.seed {
				return s.wait(ctx)
			}
			return nil
		}
	},
	"login": (*silence).accept,
	"TLS of pgx": func(s *silence, t *testing.T, c *pgxpool.Config) {
		s.accept(t, c)
		encrypted := configOf(t, "sslmode=require host=localhost").ConnConfig.TLSConfig
		c.BeforeConnect = func(_ context.Context, c *pgx.ConnConfig) error {
			if addressOf(c) != s.seed {
				c.TLSConfig = encrypted
			}
			return nil
		}
	},
}

func addressOf(c *pgx.ConnConfig) string { return net.JoinHostPort(c.Host, fmt.Sprint(c.Port)) }

// firstHostOf returns a connection string with only the first instance of a cluster.
func firstHostOf(cluster *testcluster.Cluster) string {
	first, rest, _ := strings.Cut(cluster.URL, ",")
	_, database, _ := strings.Cut(rest, "/")
	database, _, _ = strings.Cut(database, "?")
	return first + "/" + database + "?sslmode=disable"
}

// callEachWay makes each call with a short deadline, whose error is expected.
func callEachWay(t *testing.T, pool *replacement.Pool) {
	for name, call := range map[string]func(context.Context){
		"Exec":     func(ctx context.Context) { _, _ = pool.Exec(ctx, "SELECT 1") },
		"Query":    func(ctx context.Context) { seenRows(pool.Query(ctx, "SELECT 1")) },
		"QueryRow": func(ctx context.Context) { _ = pool.QueryRow(ctx, "SELECT 1").Scan(nil) },
		"Ping":     func(ctx context.Context) { _ = pool.Ping(ctx) },
		"Reset":    func(context.Context) { pool.Reset() },
		"SendBatch": func(ctx context.Context) {
			var batch pgx.Batch
			batch.Queue("SELECT 1")
			_ = pool.SendBatch(ctx, &batch).Close()
		},
	} {
		ctx, cancel := context.WithTimeout(background, 100*time.Millisecond)
		promptly(t, name, func() { call(ctx) })
		cancel()
	}
}

func TestNoCallWaitsForASilentInstance(t *testing.T) {
	url := firstHostOf(testcluster.Standin(t))
	dialers := map[string]func(*testing.T, *replacement.Pool){
		"a connect thread": callEachWay,
		"a caller": func(_ *testing.T, pool *replacement.Pool) {
			go func() { _ = pool.Ping(background) }()
		},
		"the worker": func(*testing.T, *replacement.Pool) {},
	}
	for where, apply := range silences {
		for who, dial := range dialers {
			t.Run(where+", "+who, func(t *testing.T) {
				config := configOf(t, url)
				if who == "the worker" {
					config.MinConns = 1
				}
				s := &silence{seed: addressOf(config.ConnConfig)}
				apply(s, t, config)
				var pool *replacement.Pool
				var err error
				promptly(t, "New", func() { pool, err = replacement.NewWithConfig(background, config) })
				must(t, err)
				dial(t, pool)
				testcluster.Eventually(t, "a dial", func() bool { return s.begun.Load() > 0 })
				promptly(t, "Close", pool.Close)
				testcluster.Eventually(t, "the end of each context", func() bool { return s.waiting.Load() == 0 })
			})
		}
	}
}

func TestNoCallWaitsForAnInstanceThatFallsSilent(t *testing.T) {
	cluster := testcluster.Standin(t)
	pool := opened(t, configOf(t, firstHostOf(cluster)))
	must(t, pool.Ping(background))
	for i := range 3 {
		cluster.Order(t, fmt.Sprint("freeze ", i))
	}
	callEachWay(t, pool)
	promptly(t, "Close", pool.Close)
}

func TestNewDoesNotWaitForASilentService(t *testing.T) {
	config := configOf(t, firstHostOf(testcluster.Standin(t)))
	service := replacement.WithServiceConnString("postgres://app@" + unanswered(t) + "?sslmode=disable")
	var pool *replacement.Pool
	var err error
	promptly(t, "New", func() { pool, err = replacement.NewWithConfig(background, config, service) })
	must(t, err)
	promptly(t, "Ping", func() { err = pool.Ping(background) })
	must(t, err)
	promptly(t, "Close", pool.Close)
}
