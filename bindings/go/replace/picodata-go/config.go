package picodata

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/quorate/quorate/bindings/go/picodata/wire"
)

// ParseConfig parses a connection string, as pgxpool.ParseConfig does.
func ParseConfig(connString string) (*pgxpool.Config, error) { return pgxpool.ParseConfig(connString) }

// A rule honours one field of a configuration, or returns why it cannot. Fields are found by their names, because the
// program chooses the version of pgx.
type rule func(native wire.Config, field any) error

// rules has the rule of each field that may differ from its default. Any other field that does is refused.
var rules = map[string]rule{
	"AfterConnect":          elsewhere, // codecs
	"BeforeConnect":         elsewhere, // dialer
	"MaxConnLifetime":       option("pool_max_conn_lifetime"),
	"MaxConnLifetimeJitter": option("pool_max_conn_lifetime_jitter"),
	"MaxConnIdleTime":       option("pool_max_conn_idle_time"),
	"MaxConns":              option("pool_max_conns"),
	"MinConns":              option("pool_min_conns"),
	"HealthCheckPeriod":     option("pool_health_check_period"),

	"ConnConfig.Tracer":                     elsewhere, // tracers
	"ConnConfig.OnNotice":                   elsewhere, // setOnNotice
	"ConnConfig.StatementCacheCapacity":     elsewhere, // cacheSizes
	"ConnConfig.DescriptionCacheCapacity":   elsewhere, // cacheSizes
	"ConnConfig.DefaultQueryExecMode":       elsewhere, // cacheSizes
	"ConnConfig.BuildContextWatcherHandler": elsewhere, // checkContextWatcher
	"ConnConfig.Host":                       elsewhere, // dialer and nativeTLS, and so the next ones
	"ConnConfig.Port":                       elsewhere,
	"ConnConfig.Fallbacks":                  elsewhere,
	"ConnConfig.TLSConfig":                  elsewhere,
	"ConnConfig.SSLNegotiation":             elsewhere,
	"ConnConfig.SSLCertMode":                elsewhere,
	"ConnConfig.DialFunc":                   elsewhere,
	"ConnConfig.LookupFunc":                 elsewhere,
	"ConnConfig.AfterNetConnect":            elsewhere,
	"ConnConfig.ConnectTimeout":             option("dial_timeout"),
	"ConnConfig.User":                       option("user"),
	"ConnConfig.Password":                   option("password"),
	"ConnConfig.Database":                   option("dbname"),
	"ConnConfig.RequireAuth":                option("require_auth"),
	"ConnConfig.MinProtocolVersion":         option("min_protocol_version"),
	"ConnConfig.MaxProtocolVersion":         option("max_protocol_version"),
	"ConnConfig.RuntimeParams":              runtimeParams,
	"ConnConfig.ValidateConnect":            validateConnect,
	"ConnConfig.ChannelBinding":             channelBinding,
}

// cures says what to do in place of a field that is refused.
var cures = map[string]string{
	"MinIdleConns":            "set MinConns",
	"ConnConfig.AfterConnect": "put settings into ConnConfig.RuntimeParams",
}

// elsewhere is the rule of a field that another part of this package reads.
func elsewhere(wire.Config, any) error { return nil }

// option returns the rule of a field that is an option of the library.
func option(name string) rule {
	return func(native wire.Config, field any) error { return native.Set(name, fmt.Sprint(field)) }
}

func runtimeParams(native wire.Config, field any) error {
	params := field.(map[string]string)
	escape := strings.NewReplacer(`\`, `\\`, "=", `\=`, " ", `\ `, "\t", "\\\t", "\n", "\\\n", "\f", "\\\f", "\r", "\\\r").Replace
	var others []string
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(params)) {
		switch name {
		case "application_name", "options", "client_encoding", "multiplexing":
			errs = append(errs, native.Set(name, params[name]))
		default:
			others = append(others, escape(name)+"="+escape(params[name]))
		}
	}
	return errors.Join(append(errs, native.Set("startup_parameters", strings.Join(others, " ")))...)
}

func validateConnect(native wire.Config, field any) error {
	for attrs, validate := range map[string]pgconn.ValidateConnectFunc{
		"any":            nil,
		"read-write":     pgconn.ValidateConnectTargetSessionAttrsReadWrite,
		"read-only":      pgconn.ValidateConnectTargetSessionAttrsReadOnly,
		"primary":        pgconn.ValidateConnectTargetSessionAttrsPrimary,
		"standby":        pgconn.ValidateConnectTargetSessionAttrsStandby,
		"prefer-standby": pgconn.ValidateConnectTargetSessionAttrsPreferStandby,
	} {
		if isSame(reflect.ValueOf(validate), reflect.ValueOf(field)) {
			return native.Set("target_session_attrs", attrs)
		}
	}
	return errors.New("only the functions that target_session_attrs sets are supported")
}

// channelBinding refuses to bind a login to its TLS connection, which the library does not see.
func channelBinding(_ wire.Config, field any) error {
	if field == "require" {
		return errors.New("require is not supported, as Picodata has no channel binding; use prefer or disable")
	}
	return nil
}

// checkContextWatcher accepts the handlers that end a statement as soon as its context ends, as the library does.
func checkContextWatcher(config *pgxpool.Config, conn *pgx.Conn) error {
	switch handler := config.ConnConfig.BuildContextWatcherHandler(conn.PgConn()).(type) {
	case *pgconn.DeadlineContextWatcherHandler:
		if handler.DeadlineDelay == 0 {
			return nil
		}
	case *pgconn.CancelRequestContextWatcherHandler:
		if handler.CancelRequestDelay == 0 {
			return nil
		}
	}
	return fieldError("ConnConfig.BuildContextWatcherHandler",
		errors.New("only pgconn's own handlers are supported, without a delay before the statement is ended"))
}

// setOnNotice has the library call the program's function for notices, if there is one.
func setOnNotice(native wire.Config, onNotice pgconn.NoticeHandler, conn *pgx.Conn) error {
	if onNotice == nil {
		return nil
	}
	return native.SetNotice(func(n *wire.Notice) {
		onNotice(conn.PgConn(), &pgconn.Notice{
			Severity: n.Severity, SeverityUnlocalized: n.Severity, Code: n.Code, Message: n.Message, Detail: n.Detail, Hint: n.Hint,
			Position: n.Position, InternalPosition: n.InternalPosition, InternalQuery: n.InternalQuery, Where: n.Where,
			SchemaName: n.SchemaName, TableName: n.TableName, ColumnName: n.ColumnName, DataTypeName: n.DataTypeName,
			ConstraintName: n.ConstraintName, File: n.File, Line: n.Line, Routine: n.Routine,
		})
	})
}

func fieldError(name string, cause error) error {
	return fmt.Errorf("the field %s of the configuration: %w", name, cause)
}

// visitFields calls visit with each exported field of a structure and of those in it, by its name in a program.
func visitFields(structure reflect.Value, prefix string, visit func(name string, field reflect.Value)) {
	for i := range structure.NumField() {
		switch about, field := structure.Type().Field(i), structure.Field(i); {
		case !about.IsExported():
		case about.Anonymous:
			visitFields(field, prefix, visit)
		case about.Name == "ConnConfig":
			visitFields(field.Elem(), "ConnConfig.", visit)
		default:
			visit(prefix+about.Name, field)
		}
	}
}

// isSame reports whether two fields are equal. Functions are if they have the same code.
func isSame(one, other reflect.Value) bool {
	if one.Kind() == reflect.Func {
		return one.Pointer() == other.Pointer()
	}
	return reflect.DeepEqual(one.Interface(), other.Interface())
}

// fixedOptions are the library's options with which it behaves like pgx.
var fixedOptions = url.Values{
	// Only its context limits a call, and a cluster that is down is an error at once. A planned change of a master is none.
	"timeout":          {"0"},
	"acquire_timeout":  {"0"},
	"wait_for_cluster": {"switchover"},

	"session_reset":            {"explicit"},
	"allow_cleartext_password": {"on"},

	// The dialer or nativeTLS sets up TLS. pgx has read the environment, so these keep the library from doing that again.
	"sslmode": {"disable"}, "sslrootcert": {""}, "sslcert": {""}, "sslkey": {""}, "sslcertmode": {"allow"},
	"hostaddr": {""}, "requiressl": {"off"}, "sslnegotiation": {"postgres"}, "channel_binding": {"disable"}, "require_auth": {""},
	"application_name": {""}, "options": {""}, "client_encoding": {"UTF8"}, "target_session_attrs": {"any"},
}

// nativeConfig returns the library's configuration, or an error that names each field which cannot be honoured. A
// maxConns other than 0 replaces the field MaxConns.
func nativeConfig(config, defaults *pgxpool.Config, maxConns int32) (wire.Config, error) {
	var hosts []string
	for _, route := range routesOf(config.ConnConfig) {
		host := net.JoinHostPort(route.Host, strconv.Itoa(int(route.Port)))
		if host = strings.NewReplacer("%", "%25", "/", "%2F", ",", "%2C", "@", "%40", "?", "%3F").Replace(host); !slices.Contains(hosts, host) {
			hosts = append(hosts, host)
		}
	}
	native, err := wire.NewConfig("postgres://" + strings.Join(hosts, ",") + "?" + fixedOptions.Encode())
	if err != nil {
		return native, err
	}
	config = config.Copy()
	if config.ConnConfig.Database == "" {
		config.ConnConfig.Database = config.ConnConfig.User
	}
	config.ConnConfig.ConnectTimeout = connectTimeout(config.ConnConfig)
	if maxConns != 0 {
		config.MaxConns = maxConns
	}
	// pgxpool accepts these values, and the library does not.
	config.MinConns = max(min(config.MinConns, config.MaxConns), 0)
	config.MaxConnLifetime, config.MaxConnIdleTime = max(config.MaxConnLifetime, 0), max(config.MaxConnIdleTime, 0)

	usual := map[string]reflect.Value{}
	visitFields(reflect.ValueOf(defaults).Elem(), "", func(name string, field reflect.Value) { usual[name] = field })
	var errs []error
	visitFields(reflect.ValueOf(config).Elem(), "", func(name string, field reflect.Value) {
		if rule, ok := rules[name]; ok {
			if err := rule(native, field.Interface()); err != nil {
				errs = append(errs, fieldError(name, err))
			}
		} else if !field.IsZero() && (field.Kind() != reflect.Func || !isSame(field, usual[name])) {
			cure, ok := cures[name]
			if !ok {
				cure = "leave it as ParseConfig sets it"
			}
			errs = append(errs, fieldError(name, errors.New("not supported by quorate's replacement for picodata-go; "+cure)))
		}
	})
	statements, _, err := cacheSizes(config.ConnConfig)
	if err == nil {
		err = native.Set("statement_cache", strconv.Itoa(statements))
	}
	return native, errors.Join(append(errs, err)...)
}

// cacheSizes returns how many prepared statements a connection keeps, and for how many texts the pool keeps the types
// of the parameters.
func cacheSizes(config *pgx.ConnConfig) (statements, types int, err error) {
	switch mode := config.DefaultQueryExecMode; mode {
	case pgx.QueryExecModeCacheStatement:
		size := max(config.StatementCacheCapacity, 0)
		return size, size, nil
	case pgx.QueryExecModeCacheDescribe, pgx.QueryExecModeDescribeExec, pgx.QueryExecModeExec, pgx.QueryExecModeSimpleProtocol:
		return 0, config.DescriptionCacheCapacity, nil
	default:
		return 0, 0, fieldError("ConnConfig.DefaultQueryExecMode", fmt.Errorf("there is no mode %d", mode))
	}
}
