package picodata

import (
	"errors"
	"fmt"

	"github.com/picodata/picodata-go/logger"
	"github.com/picodata/picodata-go/strategies"
	own "github.com/quorate/quorate/bindings/go/picodata/strategies"
	"github.com/quorate/quorate/bindings/go/picodata/wire"
)

// PoolOption configures a Pool.
type PoolOption func(*poolOpts) error

type poolOpts struct {
	strategy strategies.BalanceStrategy
	logger   logger.Logger
	level    *logger.LogLevel
	service  string
	maxConns int32
	// isFixed reports whether the pool keeps the instances that it finds at its start.
	isFixed bool
	// hasTLSOfPgx reports whether the library's TLS has failed, so that pgx has to encrypt.
	hasTLSOfPgx bool
}

// WithBalanceStrategy sets the strategy that chooses the instance for each call. The default is round-robin, and a
// statement about one row goes to the instance that stores it, if the server reports which instance that is.
func WithBalanceStrategy(strategy strategies.BalanceStrategy) PoolOption {
	return func(o *poolOpts) error {
		if strategy == nil {
			return errors.New("the balance strategy is nil")
		}
		o.strategy = strategy
		return nil
	}
}

// WithLogger replaces the logger of all pools, as logger.SetDefaultLogger does.
func WithLogger(customLogger logger.Logger) PoolOption {
	return func(o *poolOpts) error {
		if customLogger == nil {
			return errors.New("the logger is nil")
		}
		o.logger = customLogger
		return nil
	}
}

// WithLogLevel sets the level of the logger of all pools, as logger.SetLevel does.
func WithLogLevel(level logger.LogLevel) PoolOption {
	return func(o *poolOpts) error {
		o.level = &level
		return nil
	}
}

// WithDisableTopologyManaging stops the pool from asking the cluster for its instances twice a second. It still asks at
// startup, and after an instance has failed.
func WithDisableTopologyManaging() PoolOption {
	return func(o *poolOpts) error {
		o.isFixed = true
		return nil
	}
}

// WithServiceConnString sets the connection string of the instance that is asked for the list of instances.
func WithServiceConnString(addr string) PoolOption {
	return func(o *poolOpts) error {
		if addr == "" {
			return errors.New("the connection string of the service instance is empty")
		}
		o.service = addr
		return nil
	}
}

// WithMaxConnPerInstance sets the maximum number of connections to one instance. If it is 0, the configuration's
// MaxConns applies.
func WithMaxConnPerInstance(maxConns int32) PoolOption {
	return func(o *poolOpts) error {
		if maxConns < 0 {
			return fmt.Errorf("the maximum of %d connections per instance is negative", maxConns)
		}
		o.maxConns = maxConns
		return nil
	}
}

// never is the interval of what is not to be repeated: the longest that the library knows.
const never = "876000h"

// applyLogger sets the logger of all pools. As in picodata-go, a level that it refuses does not keep the pool from opening.
func (o *poolOpts) applyLogger() {
	if o.logger != nil {
		logger.SetDefaultLogger(o.logger)
	}
	if o.level != nil {
		if err := logger.SetLevel(*o.level); err != nil {
			logger.Log(logger.LevelWarn, "WithLogLevel has no effect: %v", err)
		}
	}
}

// apply sets the options of a pool.
func (o *poolOpts) apply(native wire.Config) error {
	errs := []error{native.SetLog(log), o.applyStrategy(native)}
	if o.isFixed {
		// The places of rows would not be kept up to date either.
		errs = append(errs, native.Set("topology_interval", never), native.Set("sharding", "off"))
	} else if o.service != "" {
		errs = append(errs, native.Set("service_url", o.service))
	}
	return errors.Join(errs...)
}

func (o *poolOpts) applyStrategy(native wire.Config) error {
	if o.strategy == nil {
		return nil
	}
	if err := native.Set("sharding", "off"); err != nil {
		return err
	}
	switch strategy := o.strategy.(type) {
	case own.RoundRobin:
		return native.Set("balance", "round_robin")
	case own.Random:
		return native.Set("balance", "random")
	default:
		current := new(uint64)
		return native.SetBalance(func(count int) int { return int(strategy.Next(current, uint64(count))) })
	}
}

// log passes on a message of the library, whose levels are the logger's.
func log(level int, message string) {
	// picodata-go tells of instances that come and go at the level for debugging, so a pool is silent by default.
	if logger.LogLevel(level) == logger.LevelInfo {
		level = int(logger.LevelDebug)
	}
	logger.Log(logger.LogLevel(level), "%s", message)
}
