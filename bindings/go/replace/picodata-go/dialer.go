package picodata

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/quorate/quorate/bindings/go/picodata/wire"
)

// dialer opens the library's connections. It has pgx look up the host and dial, so that each field for these means what
// it means there. Without tls, pgx also begins TLS. The library then logs in.
type dialer struct {
	config, defaults *pgxpool.Config
	// failures has the error of the last dial of each address, or nil. The library only learns a number.
	failures sync.Map
	// changed has the configuration that BeforeConnect has last made for each address.
	changed sync.Map
	// tls is set if the library encrypts.
	tls     *nativeTLS
	relayed relayed
}

// routesOf returns the ways to the servers of a configuration, in their order.
func routesOf(config *pgx.ConnConfig) []*pgconn.FallbackConfig {
	first := &pgconn.FallbackConfig{Host: config.Host, Port: config.Port, TLSConfig: config.TLSConfig}
	return append([]*pgconn.FallbackConfig{first}, config.Fallbacks...)
}

// connectTimeout returns the time limit for a new connection. The default is that of pgxpool.
func connectTimeout(config *pgx.ConnConfig) time.Duration {
	if config.ConnectTimeout <= 0 {
		return 2 * time.Minute
	}
	return config.ConnectTimeout
}

// splitAddress returns the host and the port in an address of the library. The host of a Unix socket is its directory.
func splitAddress(address string) (string, uint16, error) {
	host, port, isUnix := strings.Cut(address, "/.s.PGSQL.")
	if !isUnix {
		var err error
		if host, port, err = net.SplitHostPort(address); err != nil {
			return "", 0, err
		}
	}
	number, err := strconv.ParseUint(port, 10, 16)
	return host, uint16(number), err
}

// joinAddress is the inverse of splitAddress.
func joinAddress(host string, port uint16) string {
	_, address := pgconn.NetworkAddress(host, port)
	return address
}

// configFor returns the configuration for one server. An instance that was discovered is reached like the first host.
func (d *dialer) configFor(host string, port uint16) *pgx.ConnConfig {
	config := d.config.ConnConfig.Copy()
	config.ConnectTimeout = connectTimeout(config)
	routesTo := func(host string, port uint16) []*pgconn.FallbackConfig {
		return slices.DeleteFunc(routesOf(config), func(route *pgconn.FallbackConfig) bool {
			return !strings.EqualFold(route.Host, host) || route.Port != port
		})
	}
	routes := routesTo(host, port)
	if len(routes) == 0 {
		routes = routesTo(config.Host, config.Port)
	}
	for _, route := range routes {
		route.Host, route.Port = host, port
	}
	// A server refuses plain text only in the login, when there is no way back to here. So TLS is tried first.
	if i := slices.IndexFunc(routes, func(route *pgconn.FallbackConfig) bool { return route.TLSConfig != nil }); i > 0 {
		routes[0], routes[i] = routes[i], routes[0]
	}
	config.Host, config.Port, config.TLSConfig, config.Fallbacks = host, port, routes[0].TLSConfig, routes[1:]
	if d.tls != nil {
		config.TLSConfig, config.Fallbacks = nil, nil
	}
	return config
}

func (d *dialer) dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := d.open(ctx, address)
	d.failures.Store(address, err)
	return conn, err
}

func (d *dialer) open(ctx context.Context, address string) (net.Conn, error) {
	host, port, err := splitAddress(address)
	if err != nil {
		return nil, err
	}
	config := d.configFor(host, port)
	if changed, ok := d.changed.Load(joinAddress(host, port)); ok {
		config = changed.(*pgx.ConnConfig).Copy()
	}
	for {
		conn, _, err := connectWithoutLogin(ctx, config, d.defaults, strings.NewReader(loggedIn))
		if err != nil {
			return nil, err
		}
		// After a pause of this goroutine, pgx may have begun to read in the background. It would take the server's answer.
		if conn.PgConn().SyncConn(ctx) != nil {
			_ = conn.PgConn().Conn().Close()
			continue
		}
		hijacked, err := conn.PgConn().Hijack()
		if err != nil {
			_ = conn.PgConn().Conn().Close()
			return nil, err
		}
		return d.relayed.add(hijacked.Conn), nil
	}
}

// login has the program's BeforeConnect supply the user and the password of a new connection, and the way to its server.
func (d *dialer) login(ctx context.Context, login *wire.Login) error {
	address, config := joinAddress(login.Host, login.Port), d.configFor(login.Host, login.Port)
	if err := d.beforeConnect(ctx, config); err != nil {
		d.failures.Store(address, err)
		return err
	}
	d.changed.Store(address, config)
	login.User, login.Password = config.User, config.Password
	return nil
}

// beforeConnect calls the program's function, and refuses changes that would have no effect.
func (d *dialer) beforeConnect(ctx context.Context, config *pgx.ConnConfig) error {
	if err := d.config.BeforeConnect(ctx, config); err != nil {
		return err
	}
	before := d.config.ConnConfig
	var errs []error
	for name, isChanged := range map[string]bool{
		"Database":      config.Database != before.Database,
		"RuntimeParams": !maps.Equal(config.RuntimeParams, before.RuntimeParams),
	} {
		if isChanged {
			errs = append(errs, fieldError("BeforeConnect", fmt.Errorf("it cannot change %s; set that in ConnConfig", name)))
		}
	}
	return errors.Join(errs...)
}

// failure returns the error of the last dial of an address, or nil if that has succeeded.
func (d *dialer) failure(address string) error {
	err, _ := d.failures.Load(address)
	failure, _ := err.(error)
	return failure
}
