package picodata

import (
	"fmt"
	"strconv"
	"time"

	"github.com/quorate/quorate/bindings/go/internal/capi"
)

// Config is the configuration of a pool. It is created by ParseConfig, and can be changed until it is passed to
// NewWithConfig.
type Config struct {
	// MaxConns is the maximum number of connections to one instance.
	MaxConns int32
	// MinConns is the number of connections that are kept open.
	MinConns int32
	// MaxConnLifetime is the age at which a connection is closed; 0 means no limit.
	MaxConnLifetime time.Duration
	// MaxConnLifetimeJitter is the maximum random duration that is added to MaxConnLifetime, so that connections are
	// not all closed at the same time.
	MaxConnLifetimeJitter time.Duration
	// MaxConnIdleTime is how long a connection may be idle before it is closed; 0 means no limit.
	MaxConnIdleTime time.Duration
	// HealthCheckPeriod is the interval between the checks for the minimum number of connections.
	HealthCheckPeriod time.Duration

	connString string
	options    *capi.Config
}

// ConnConfig holds the credentials for a new connection; see WithBeforeConnect.
type ConnConfig = capi.ConnConfig

// ParseConfig parses a connection string: a URL, or keyword=value pairs. It does not connect.
//
//	postgres://app:secret@10.0.0.1:4327?sslmode=disable&pool_max_conns=10
//	host=10.0.0.1 port=4327 user=app password=secret
//
// picodata:// is the same as postgres://. Settings that are missing in the string are taken from the environment
// (PGHOST, PGUSER, PGPASSWORD and so on), as in libpq. The options are those of the library; see quorate_config_set in
// quorate.h. An unknown option is an error.
func ParseConfig(connString string) (*Config, error) {
	options, err := capi.NewConfig(connString)
	if err != nil {
		return nil, err
	}
	c := &Config{connString: connString, options: options}
	for name, field := range c.numbers() {
		text, _, err := options.Get(name)
		if err != nil {
			return nil, err
		}
		number, err := strconv.ParseInt(text, 10, 32)
		if err != nil {
			return nil, fmt.Errorf("picodata: the option %s: %w", name, err)
		}
		*field = int32(number)
	}
	for name, field := range c.durations() {
		text, _, err := options.Get(name)
		if err != nil {
			return nil, err
		}
		if *field, err = time.ParseDuration(text); err != nil {
			return nil, fmt.Errorf("picodata: the option %s: %w", name, err)
		}
	}
	return c, nil
}

func (c *Config) numbers() map[string]*int32 {
	return map[string]*int32{"pool_max_conns": &c.MaxConns, "pool_min_conns": &c.MinConns}
}

func (c *Config) durations() map[string]*time.Duration {
	return map[string]*time.Duration{
		"pool_max_conn_lifetime":        &c.MaxConnLifetime,
		"pool_max_conn_lifetime_jitter": &c.MaxConnLifetimeJitter,
		"pool_max_conn_idle_time":       &c.MaxConnIdleTime,
		"pool_health_check_period":      &c.HealthCheckPeriod,
	}
}

// ConnString returns the connection string that was passed to ParseConfig, with its password.
func (c *Config) ConnString() string { return c.connString }

// Copy returns a copy that can be changed independently.
func (c *Config) Copy() *Config {
	copied := *c
	return &copied
}

// native returns a configuration for the library, which the caller may change.
func (c *Config) native() (*capi.Config, error) {
	if c.options == nil {
		return nil, capi.Errorf(capi.KindMisuse, "a Config must be created by ParseConfig")
	}
	// The options of the connection string are never changed, so that copies can share them.
	options, err := c.options.Copy()
	if err != nil {
		return nil, err
	}
	for name, field := range c.numbers() {
		if err := options.Set(name, strconv.FormatInt(int64(*field), 10)); err != nil {
			return nil, err
		}
	}
	for name, field := range c.durations() {
		if err := options.Set(name, field.String()); err != nil {
			return nil, err
		}
	}
	return options, nil
}
