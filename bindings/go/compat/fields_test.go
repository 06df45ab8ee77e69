package compat

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http/httptest"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgconn/ctxwatch"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/jackc/pgx/v5/pgxpool"
	replacement "github.com/picodata/picodata-go"
	"github.com/quorate/quorate/bindings/go/internal/relay"
	"github.com/quorate/quorate/bindings/go/internal/testcluster"
)

func configOf(t *testing.T, url string) *pgxpool.Config {
	t.Helper()
	config, err := replacement.ParseConfig(url)
	must(t, err)
	return config
}

func opened(t *testing.T, config *pgxpool.Config, opts ...replacement.PoolOption) *replacement.Pool {
	t.Helper()
	pool, err := replacement.NewWithConfig(background, config, opts...)
	must(t, err)
	t.Cleanup(pool.Close)
	return pool
}

// failsWith checks that there is no pool for a configuration, and why.
func failsWith(t *testing.T, config *pgxpool.Config, text string) {
	t.Helper()
	pool, err := replacement.NewWithConfig(background, config)
	if err == nil {
		pool.Close()
	}
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("the error is %v, and not %q", err, text)
	}
}

func only[T any](t *testing.T, pool *replacement.Pool, sql string, args ...any) (value T) {
	t.Helper()
	must(t, pool.QueryRow(background, sql, args...).Scan(&value))
	return value
}

func is[T comparable](t *testing.T, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

// fieldsOf returns the exported fields of a configuration, by their names in a program.
func fieldsOf(config *pgxpool.Config) map[string]reflect.Value {
	fields := map[string]reflect.Value{}
	for prefix, structure := range map[string]any{"": config, "ConnConfig.": config.ConnConfig} {
		structure := reflect.ValueOf(structure).Elem()
		for _, field := range reflect.VisibleFields(structure.Type()) {
			if field.IsExported() && !field.Anonymous && field.Name != "ConnConfig" {
				fields[prefix+field.Name] = structure.FieldByIndex(field.Index)
			}
		}
	}
	return fields
}

// Each field either has a test that shows its effect, or makes NewWithConfig fail with its name.
func TestEachFieldIsHonouredOrRefused(t *testing.T) {
	url := alone(t)
	for name := range fieldsOf(configOf(t, url)) {
		t.Run(name, func(t *testing.T) {
			config := configOf(t, url)
			config.ConnConfig.RuntimeParams["application_name"] = name
			field := fieldsOf(config)[name]
			if honoured, ok := effects[name]; ok {
				honoured(t, config, field)
				return
			}
			switch field.Kind() {
			case reflect.Func:
				field.Set(reflect.MakeFunc(field.Type(), func([]reflect.Value) []reflect.Value { panic("it was to be refused") }))
			case reflect.String:
				field.SetString("require")
			default:
				field.SetInt(1)
			}
			failsWith(t, config, "the field "+name+" of")
		})
	}
}

// sessions returns the number of sessions with the pool's application name. One of them reads the topology.
func sessions(t *testing.T, pool *replacement.Pool) int {
	return only[int](t, pool, "SELECT count(*) FROM pg_stat_activity WHERE application_name = current_setting('application_name')")
}

// endsSessions is the effect of a limit on the life of a connection.
func endsSessions(t *testing.T, c *pgxpool.Config, field reflect.Value) {
	field.SetInt(int64(20 * time.Millisecond))
	pool := opened(t, c)
	first := only[int](t, pool, "SELECT pg_backend_pid()")
	testcluster.Eventually(t, "another session", func() bool { return only[int](t, pool, "SELECT pg_backend_pid()") != first })
}

// isOption is the effect of a field that is an option of the library, whose own tests show what it does.
func isOption(option string) func(*testing.T, *pgxpool.Config, reflect.Value) {
	return func(t *testing.T, c *pgxpool.Config, field reflect.Value) {
		if field.Kind() == reflect.String {
			field.SetString("invalid")
		} else {
			field.SetInt(-1)
		}
		failsWith(t, c, option)
	}
}

func prepared(t *testing.T, c *pgxpool.Config) int {
	c.MaxConns = 1
	pool := opened(t, c)
	for i := range 5 {
		only[int](t, pool, "SELECT $1 + "+strconv.Itoa(i), 1)
	}
	return only[int](t, pool, "SELECT count(*) FROM pg_prepared_statements")
}

// counting is a connection that has a socket, and counts the bytes written through it.
type counting struct {
	*net.TCPConn
	written *atomic.Int64
}

func (c counting) Write(data []byte) (int, error) {
	c.written.Add(int64(len(data)))
	return c.TCPConn.Write(data)
}

func isWrittenThrough(t *testing.T, c *pgxpool.Config, written *atomic.Int64) {
	only[string](t, opened(t, c), "SELECT $1::text", strings.Repeat("x", 50000))
	is(t, written.Load() > 50000, true)
}

// behindTLS makes the configuration's dial function lead to a proxy that only speaks TLS. It returns the number of
// connections on which the client has shown a certificate.
func behindTLS(t *testing.T, c *pgxpool.Config, isDirect bool) *atomic.Int64 {
	return behindTLSNaming(t, c, isDirect, nil)
}

// behindTLSNaming is like behindTLS, with a server that asks for a certificate of one of cas.
func behindTLSNaming(t *testing.T, c *pgxpool.Config, isDirect bool, cas *x509.CertPool) *atomic.Int64 {
	// This is only for its certificate, which is for example.com.
	web := httptest.NewTLSServer(nil)
	web.Close()
	roots := x509.NewCertPool()
	roots.AddCert(web.Certificate())
	c.ConnConfig.TLSConfig = &tls.Config{RootCAs: roots, ServerName: "example.com", Certificates: web.TLS.Certificates}
	shown, dial := new(atomic.Int64), c.ConnConfig.DialFunc
	c.ConnConfig.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		server, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		near, far, err := relay.Pair()
		go func() {
			if !isDirect {
				_, _ = io.ReadFull(far, make([]byte, 8))
				_, _ = far.Write([]byte("S"))
			}
			relay.Carry(server, tls.Server(far, &tls.Config{
				Certificates: web.TLS.Certificates,
				ClientAuth:   tls.RequestClientCert,
				ClientCAs:    cas,
				VerifyConnection: func(state tls.ConnectionState) error {
					shown.Add(int64(len(state.PeerCertificates)))
					return nil
				},
			}))
		}()
		return near, err
	}
	return shown
}

var effects = map[string]func(t *testing.T, c *pgxpool.Config, field reflect.Value){
	"MaxConnLifetime":               endsSessions,
	"MaxConnLifetimeJitter":         isOption("pool_max_conn_lifetime_jitter"),
	"HealthCheckPeriod":             isOption("pool_health_check_period"),
	"ConnConfig.MinProtocolVersion": isOption("min_protocol_version"),
	"ConnConfig.MaxProtocolVersion": isOption("max_protocol_version"),
	"MaxConnIdleTime": func(t *testing.T, c *pgxpool.Config, _ reflect.Value) {
		c.MaxConnIdleTime, c.HealthCheckPeriod = time.Millisecond, 10*time.Millisecond
		backend := only[int](t, opened(t, c), "SELECT pg_backend_pid()")
		other := opened(t, configOf(t, c.ConnString()))
		testcluster.Eventually(t, "the end of the session", func() bool {
			return only[int](t, other, "SELECT count(*) FROM pg_stat_activity WHERE pid = $1", backend) == 0
		})
	},
	"MaxConns": func(t *testing.T, c *pgxpool.Config, _ reflect.Value) {
		c.MaxConns = 1
		pool := opened(t, c)
		var group sync.WaitGroup
		var backends sync.Map
		for range 8 {
			group.Add(1)
			go func() {
				defer group.Done()
				var backend int
				is(t, pool.QueryRow(background, "SELECT pg_backend_pid() FROM pg_sleep(0.01)").Scan(&backend), nil)
				backends.Store(backend, true)
			}()
		}
		group.Wait()
		backends.Delete(only[int](t, pool, "SELECT pg_backend_pid()"))
		backends.Range(func(other, _ any) bool { t.Errorf("there is another session, %v", other); return true })
	},
	"MinConns": func(t *testing.T, c *pgxpool.Config, _ reflect.Value) {
		c.MinConns = 4
		pool := opened(t, c)
		testcluster.Eventually(t, "four connections", func() bool { return sessions(t, pool) >= 4 })
		opened(t, c, replacement.WithMaxConnPerInstance(2))
		c.MaxConns = 1
		opened(t, c)
	},
	"AfterConnect": func(t *testing.T, c *pgxpool.Config, _ reflect.Value) {
		c.AfterConnect = func(_ context.Context, conn *pgx.Conn) error {
			conn.TypeMap().RegisterType(&pgtype.Type{Name: "timestamptz", OID: pgtype.TimestamptzOID, Codec: &pgtype.TimestamptzCodec{ScanLocation: time.UTC}})
			return nil
		}
		is(t, only[time.Time](t, opened(t, c), "SELECT now()").Location(), time.UTC)
		c.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
			_, _ = conn.Exec(ctx, "SET work_mem = '7MB'")
			return nil
		}
		failsWith(t, c, "the field AfterConnect of")
	},
	"BeforeConnect": func(t *testing.T, c *pgxpool.Config, _ reflect.Value) {
		noToken := errors.New("no token")
		c.BeforeConnect = func(context.Context, *pgx.ConnConfig) error { return noToken }
		_, err := replacement.NewWithConfig(background, c)
		is(t, errors.Is(err, noToken), true)
		c.BeforeConnect = func(_ context.Context, config *pgx.ConnConfig) error { config.Password = "token"; return nil }
		is(t, passwordSent(t, c.Copy()), "token")
		c.BeforeConnect = func(_ context.Context, config *pgx.ConnConfig) error { config.Database = "other"; return nil }
		failsWith(t, c, "cannot change Database")
		c.BeforeConnect = func(_ context.Context, config *pgx.ConnConfig) error { config.User = "other"; return nil }
		failsWith(t, c, `role "other" does not exist`)
		host := c.ConnConfig.Host
		c.ConnConfig.Host = "moved.invalid"
		c.BeforeConnect = func(_ context.Context, config *pgx.ConnConfig) error { config.Host = host; return nil }
		opened(t, c)
	},
	"ConnConfig.Host": func(t *testing.T, c *pgxpool.Config, _ reflect.Value) {
		c.ConnConfig.Host = t.TempDir()
		failsWith(t, c, c.ConnConfig.Host+"/.s.PGSQL.")
	},
	"ConnConfig.Port": func(t *testing.T, c *pgxpool.Config, _ reflect.Value) {
		c.ConnConfig.Port = unusedPort(t, c.ConnConfig.Host)
		failsWith(t, c, fmt.Sprintf(":%d", c.ConnConfig.Port))
	},
	"ConnConfig.Fallbacks": func(t *testing.T, c *pgxpool.Config, _ reflect.Value) {
		c.ConnConfig.Fallbacks = []*pgconn.FallbackConfig{{Host: c.ConnConfig.Host, Port: c.ConnConfig.Port}}
		c.ConnConfig.Port = unusedPort(t, c.ConnConfig.Host)
		opened(t, c)
	},
	"ConnConfig.LookupFunc": func(t *testing.T, c *pgxpool.Config, _ reflect.Value) {
		host := c.ConnConfig.Host
		c.ConnConfig.Host = "named.invalid"
		c.ConnConfig.LookupFunc = func(context.Context, string) ([]string, error) { return []string{host}, nil }
		opened(t, c)
	},
	"ConnConfig.DialFunc": func(t *testing.T, c *pgxpool.Config, _ reflect.Value) {
		written, dial := new(atomic.Int64), c.ConnConfig.DialFunc
		c.ConnConfig.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := dial(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return counting{conn.(*net.TCPConn), written}, nil
		}
		isWrittenThrough(t, c, written)
	},
	"ConnConfig.AfterNetConnect": func(t *testing.T, c *pgxpool.Config, field reflect.Value) {
		written := new(atomic.Int64)
		field.Set(reflect.ValueOf(func(_ context.Context, _ *pgconn.Config, conn net.Conn) (net.Conn, error) {
			return counting{conn.(*net.TCPConn), written}, nil
		}))
		isWrittenThrough(t, c, written)
	},
	"ConnConfig.ConnectTimeout": func(t *testing.T, c *pgxpool.Config, _ reflect.Value) {
		c.ConnConfig.ConnectTimeout = 50 * time.Millisecond
		var left atomic.Int64
		c.ConnConfig.DialFunc = func(ctx context.Context, _, _ string) (net.Conn, error) {
			deadline, _ := ctx.Deadline()
			left.Store(int64(time.Until(deadline)))
			<-ctx.Done()
			return nil, ctx.Err()
		}
		failsWith(t, c, "failed to connect")
		is(t, time.Duration(left.Load()) <= c.ConnConfig.ConnectTimeout, true)
	},
	"ConnConfig.TLSConfig": func(t *testing.T, c *pgxpool.Config, _ reflect.Value) {
		plain := c.Copy()
		shown := behindTLS(t, c, false)
		is(t, only[int](t, opened(t, c), "SELECT 1"), 1)
		is(t, shown.Load() > 0, true)
		c.ConnConfig.TLSConfig.ServerName = "other.invalid"
		failsWith(t, c, "not other.invalid")
		plain.ConnConfig.TLSConfig = c.ConnConfig.TLSConfig
		failsWith(t, plain, "server refused TLS")
	},
	"ConnConfig.SSLNegotiation": func(t *testing.T, c *pgxpool.Config, field reflect.Value) {
		field.SetString("direct")
		behindTLS(t, c, true)
		opened(t, c)
	},
	"ConnConfig.SSLCertMode": func(t *testing.T, c *pgxpool.Config, field reflect.Value) {
		field.SetString("disable")
		shown := behindTLS(t, c, false)
		opened(t, c)
		is(t, shown.Load(), 0)
	},
	"ConnConfig.User": func(t *testing.T, c *pgxpool.Config, _ reflect.Value) {
		c.ConnConfig.User = "no one"
		failsWith(t, c, `role "no one" does not exist`)
	},
	"ConnConfig.Database": func(t *testing.T, c *pgxpool.Config, _ reflect.Value) {
		c.ConnConfig.Database = "template1"
		is(t, only[string](t, opened(t, c), "SELECT current_database()"), "template1")
	},
	"ConnConfig.Password": func(t *testing.T, c *pgxpool.Config, _ reflect.Value) {
		c.ConnConfig.Password = "s&cret word"
		is(t, passwordSent(t, c), "s&cret word")
	},
	"ConnConfig.RequireAuth": func(t *testing.T, c *pgxpool.Config, field reflect.Value) {
		field.SetString("scram-sha-256")
		failsWith(t, c, "require_auth")
	},
	"ConnConfig.RuntimeParams": func(t *testing.T, c *pgxpool.Config, _ reflect.Value) {
		c.ConnConfig.RuntimeParams["search_path"] = `public, "a\b=c"`
		c.ConnConfig.RuntimeParams["options"] = "-c work_mem=7MB"
		got := only[[]string](t, opened(t, c), "SELECT array_agg(current_setting(n)) FROM unnest('{search_path,work_mem,application_name}'::text[]) n")
		is(t, strings.Join(got, "|"), `public, "a\b=c"|7MB|ConnConfig.RuntimeParams`)
	},
	"ConnConfig.ValidateConnect": func(t *testing.T, c *pgxpool.Config, _ reflect.Value) {
		// This database has no topology, so it is plain PostgreSQL.
		c.ConnConfig.Database = "template1"
		c.ConnConfig.ValidateConnect = pgconn.ValidateConnectTargetSessionAttrsStandby
		failsWith(t, c, "standby")
		c.ConnConfig.ValidateConnect = func(context.Context, *pgconn.PgConn) error { return nil }
		failsWith(t, c, "the field ConnConfig.ValidateConnect of")
	},
	"ConnConfig.BuildContextWatcherHandler": func(t *testing.T, c *pgxpool.Config, _ reflect.Value) {
		var delay time.Duration
		c.ConnConfig.BuildContextWatcherHandler = func(conn *pgconn.PgConn) ctxwatch.Handler {
			return &pgconn.CancelRequestContextWatcherHandler{Conn: conn, CancelRequestDelay: delay}
		}
		opened(t, c)
		delay = time.Second
		failsWith(t, c, "the field ConnConfig.BuildContextWatcherHandler of")
	},
	"ConnConfig.StatementCacheCapacity": func(t *testing.T, c *pgxpool.Config, _ reflect.Value) {
		c.ConnConfig.StatementCacheCapacity = 2
		is(t, prepared(t, c), 2)
	},
	"ConnConfig.DefaultQueryExecMode": func(t *testing.T, c *pgxpool.Config, _ reflect.Value) {
		c.ConnConfig.DefaultQueryExecMode = pgx.QueryExecModeExec
		is(t, prepared(t, c), 0)
	},
	"ConnConfig.DescriptionCacheCapacity": func(t *testing.T, c *pgxpool.Config, _ reflect.Value) {
		trace := new(recorder)
		c.ConnConfig.DefaultQueryExecMode, c.ConnConfig.DescriptionCacheCapacity, c.ConnConfig.Tracer = pgx.QueryExecModeCacheDescribe, 0, trace
		pool := opened(t, c)
		only[int](t, pool, "SELECT 1")
		only[int](t, pool, "SELECT 1")
		is(t, len(slices.DeleteFunc(trace.taken(), func(event string) bool { return !strings.HasPrefix(event, "prepare SELECT") })), 2)
	},
	"ConnConfig.OnNotice": func(t *testing.T, c *pgxpool.Config, _ reflect.Value) {
		var notices []pgconn.Notice
		c.ConnConfig.OnNotice = func(_ *pgconn.PgConn, notice *pgconn.Notice) { notices = append(notices, *notice) }
		theirs, err := pgxpool.NewWithConfig(background, c)
		must(t, err)
		defer theirs.Close()
		for _, pool := range []anyPool{theirs, opened(t, c)} {
			_, err = pool.Exec(background, "DO $$ BEGIN RAISE WARNING 'look' USING HINT = 'here', TABLE = 't'; END $$")
			must(t, err)
		}
		is(t, len(notices), 2)
		is(t, notices[len(notices)-1], notices[0])
	},
	"ConnConfig.Tracer": tracesLikeTheOriginal,
}

// passwordSent returns the password that a pool sends to a server which asks for it in clear text.
func passwordSent(t *testing.T, c *pgxpool.Config) string {
	sent := make(chan string, 1)
	c.ConnConfig.DialFunc = func(context.Context, string, string) (net.Conn, error) {
		near, far, err := relay.Pair()
		go func() {
			defer far.Close()
			message := make([]byte, 1024)
			_, _ = far.Read(message)
			_, _ = far.Write([]byte("R\x00\x00\x00\x08\x00\x00\x00\x03"))
			if n, _ := far.Read(message); n > 5 {
				select {
				case sent <- string(message[5 : n-1]):
				default:
				}
			}
		}()
		return near, err
	}
	failsWith(t, c, "failed to connect")
	select {
	case password := <-sent:
		return password
	default:
		return ""
	}
}

// unusedPort returns a port of a host on which nothing listens.
func unusedPort(t *testing.T, host string) uint16 {
	listener, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
	must(t, err)
	must(t, listener.Close())
	return uint16(listener.Addr().(*net.TCPAddr).Port)
}
