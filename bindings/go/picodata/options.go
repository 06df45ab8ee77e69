package picodata

import (
	"context"
	"strconv"

	"github.com/quorate/quorate/bindings/go/internal/capi"
	"github.com/quorate/quorate/bindings/go/picodata/logger"
	"github.com/quorate/quorate/bindings/go/picodata/strategies"
)

// PoolOption configures a Pool.
type PoolOption func(*poolOpts) error

type poolOpts struct {
	strategy strategies.BalanceStrategy
	logger   logger.Logger
	level    *logger.LogLevel
	options  map[string]string
	hook     capi.StatementHook
	login    capi.BeforeConnectFunc
}

// WithBalanceStrategy sets the strategy that chooses the instance for a call. The default is round-robin, unless the
// option `balance` of the connection string says otherwise.
func WithBalanceStrategy(strategy strategies.BalanceStrategy) PoolOption {
	return func(o *poolOpts) error {
		if strategy == nil {
			return capi.Errorf(capi.KindConfig, "the balance strategy is nil")
		}
		o.strategy = strategy
		return nil
	}
}

// WithLogger sets the logger that receives this pool's messages. The default is logger.New.
func WithLogger(customLogger logger.Logger) PoolOption {
	return func(o *poolOpts) error {
		if customLogger == nil {
			return capi.Errorf(capi.KindConfig, "the logger is nil")
		}
		o.logger = customLogger
		return nil
	}
}

// WithLogLevel sets the log level of this pool. It is applied to the pool's logger regardless of the order of the
// options.
func WithLogLevel(level logger.LogLevel) PoolOption {
	return func(o *poolOpts) error {
		if _, err := level.String(); err != nil {
			return capi.Errorf(capi.KindConfig, "there is no log level %d", int(level))
		}
		o.level = &level
		return nil
	}
}

// WithDisableTopologyManaging limits the pool to the instances in the connection string. The pool does not ask the
// cluster for others, or which of them are online.
func WithDisableTopologyManaging() PoolOption {
	return func(o *poolOpts) error {
		o.options["topology"] = "off"
		return nil
	}
}

// WithMaxConnPerInstance sets the maximum number of connections to one instance. It overrides the configuration's
// MaxConns.
func WithMaxConnPerInstance(maxConns int32) PoolOption {
	return func(o *poolOpts) error {
		if maxConns < 1 {
			return capi.Errorf(capi.KindConfig, "the maximum of %d connections per instance must be at least 1", maxConns)
		}
		o.options["pool_max_conns"] = strconv.FormatInt(int64(maxConns), 10)
		return nil
	}
}

// WithServiceConnString sets the connection string of the instance that is asked for the list of instances. By
// default any instance of the pool is asked.
func WithServiceConnString(addr string) PoolOption {
	return func(o *poolOpts) error {
		o.options["service_url"] = addr
		return nil
	}
}

// WithBeforeConnect sets the function that supplies the password of each new connection, and optionally the user. It is
// called by several goroutines at once, and must not use the pool. Its context has the deadline of the connection. If it
// fails, so does the call that needs the connection, with the function's error message.
func WithBeforeConnect(supply func(context.Context, *ConnConfig) error) PoolOption {
	return func(o *poolOpts) error {
		if supply == nil {
			return capi.Errorf(capi.KindConfig, "the BeforeConnect function is nil")
		}
		o.login = supply
		return nil
	}
}

// apply sets the options in a configuration of the library.
func apply(opts []PoolOption, config *capi.Config) error {
	o := poolOpts{logger: logger.New(), options: map[string]string{}}
	for _, opt := range opts {
		if err := opt(&o); err != nil {
			return err
		}
	}
	for name, value := range o.options {
		if err := config.Set(name, value); err != nil {
			return err
		}
	}
	if o.hook != nil {
		if err := config.SetStatementHook(o.hook); err != nil {
			return err
		}
	}
	if o.login != nil {
		if err := config.SetBeforeConnect(o.login); err != nil {
			return err
		}
	}
	if err := applyLogger(&o, config); err != nil {
		return err
	}
	return applyStrategy(o.strategy, config)
}

func applyLogger(o *poolOpts, config *capi.Config) error {
	least := logger.LevelDebug
	if o.level != nil {
		least = *o.level
		if err := o.logger.SetLevel(least); err != nil {
			return err
		}
	}
	return config.SetLog(func(level int, message string) {
		// The library's levels are the logger's. A message that is not wanted is not formatted.
		if level := logger.LogLevel(level); level <= least {
			o.logger.Log(level, "%s", message)
		}
	})
}

func applyStrategy(strategy strategies.BalanceStrategy, config *capi.Config) error {
	switch strategy := strategy.(type) {
	case nil:
		return nil
	// The library has these strategies itself, and needs no call into Go.
	case strategies.RoundRobin:
		return config.Set("balance", "round_robin")
	case strategies.Random:
		return config.Set("balance", "random")
	case strategies.LeastBusy:
		return config.Set("balance", "least_busy")
	case strategies.LowestLatency:
		return config.Set("balance", "lowest_latency")
	case strategies.Chooser:
		return config.SetBalance(strategy.Choose)
	default:
		current := new(uint64)
		return config.SetBalance(func(candidates []strategies.Candidate) int {
			return int(strategy.Next(current, uint64(len(candidates))))
		})
	}
}
