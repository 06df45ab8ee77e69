package picodata

import (
	"crypto/fips140"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"net"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/quorate/quorate/bindings/go/picodata/wire"
	"github.com/quorate/quorate/bindings/go/quorate"
)

// nativeTLS is a configuration of TLS that the library can honour. The library then encrypts, and Go only verifies the
// certificates. Any other configuration is left to pgx, whose connections need a relay.
type nativeTLS struct {
	config *tls.Config
	// isOptional reports whether plain text is used if TLS fails.
	isOptional bool
	// refusal is why a server was last refused. The library only learns that it was.
	refusal atomic.Pointer[error]
}

// tlsVersions are the library's names of the versions that it has.
var tlsVersions = map[uint16]string{tls.VersionTLS12: "TLSv1.2", tls.VersionTLS13: "TLSv1.3"}

// nativeTLSOf returns nil unless all hosts have the same TLS, and the library honours all of it.
func nativeTLSOf(config *pgxpool.Config) *nativeTLS {
	if config.BeforeConnect != nil || fips140.Enabled() || shapesTLS(config) {
		return nil
	}
	routes := routesOf(config.ConnConfig)
	first := slices.IndexFunc(routes, func(route *pgconn.FallbackConfig) bool { return route.TLSConfig != nil })
	if first < 0 || !isHonoured(routes[first].TLSConfig) {
		return nil
	}
	t := &nativeTLS{config: routes[first].TLSConfig}
	encrypted, plain := map[string]bool{}, map[string]bool{}
	for i, route := range routes {
		network, address := pgconn.NetworkAddress(route.Host, route.Port)
		switch {
		case network != "tcp":
			return nil
		case route.TLSConfig == nil:
			plain[address] = true
		case i == first || isSameTLS(t.config, route.TLSConfig):
			encrypted[address] = true
		default:
			return nil
		}
	}
	if t.isOptional = len(plain) > 0; !t.isOptional {
		return t
	}
	// The library's `prefer` verifies nothing. A certificate that Go would withhold could make it fall back to plain text.
	if !reflect.DeepEqual(plain, encrypted) || t.verifies() || len(t.config.Certificates) > 0 {
		return nil
	}
	return t
}

// shapesTLS reports whether a field that only some versions of pgx have changes how TLS begins.
func shapesTLS(config *pgxpool.Config) bool {
	for name, usual := range map[string]string{"SSLNegotiation": "postgres", "SSLCertMode": "allow", "AfterNetConnect": ""} {
		field := reflect.ValueOf(config.ConnConfig).Elem().FieldByName(name)
		if field.IsValid() && !field.IsZero() && (field.Kind() != reflect.String || field.String() != usual) {
			return true
		}
	}
	return false
}

// isHonoured reports whether the library can do all that a configuration asks for. A field that is not known here must be zero.
func isHonoured(config *tls.Config) bool {
	is := config.InsecureSkipVerify || config.ServerName != ""
	visitFields(reflect.ValueOf(config).Elem(), "", func(name string, field reflect.Value) {
		switch name {
		case "ServerName", "InsecureSkipVerify", "RootCAs", "VerifyPeerCertificate":
		case "ClientCAs":
			// It is for servers, and pgx sets it too.
		case "MinVersion", "MaxVersion":
			is = is && (field.IsZero() || tlsVersions[uint16(field.Uint())] != "")
		case "Certificates":
			is = is && (field.Len() == 0 || field.Len() == 1 && config.Certificates[0].SupportedSignatureAlgorithms == nil)
		default:
			is = is && field.IsZero()
		}
	})
	return is
}

// isSameTLS reports whether other is like one, which is honoured. Functions cannot be compared.
func isSameTLS(one, other *tls.Config) bool {
	return isHonoured(other) && one.VerifyPeerCertificate == nil && other.VerifyPeerCertificate == nil &&
		one.ServerName == other.ServerName && one.InsecureSkipVerify == other.InsecureSkipVerify && one.RootCAs.Equal(other.RootCAs) &&
		one.MinVersion == other.MinVersion && one.MaxVersion == other.MaxVersion &&
		slices.EqualFunc(one.Certificates, other.Certificates, func(a, b tls.Certificate) bool {
			return reflect.DeepEqual(a.Certificate, b.Certificate)
		})
}

func (t *nativeTLS) verifies() bool {
	return !t.config.InsecureSkipVerify || t.config.VerifyPeerCertificate != nil
}

// apply sets the library's options. It fails for a key that cannot be exported, such as one in hardware.
func (t *nativeTLS) apply(native wire.Config) error {
	// Each is set, since the library has read the environment.
	options := map[string]string{"sslmode": "require", "sslsni": "off", "sslcrl": "", "sslcrldir": "",
		"ssl_min_protocol_version": "TLSv1.2", "ssl_max_protocol_version": "TLSv1.3"}
	for name, version := range map[string]uint16{"ssl_min_protocol_version": t.config.MinVersion, "ssl_max_protocol_version": t.config.MaxVersion} {
		if version != 0 {
			options[name] = tlsVersions[version]
		}
	}
	// An address is not sent as a name.
	if name := t.config.ServerName; name != "" && net.ParseIP(strings.Trim(name, "[]")) == nil {
		options["sslsni"], options["sslservername"] = "on", name
	}
	var errs []error
	if t.isOptional {
		options["sslmode"] = "prefer"
	} else {
		errs = append(errs, native.SetTLSVerifier(t.accepts))
	}
	for name, value := range options {
		errs = append(errs, native.Set(name, value))
	}
	for _, identity := range t.config.Certificates {
		key, err := x509.MarshalPKCS8PrivateKey(identity.PrivateKey)
		if err != nil {
			return err
		}
		var chain []byte
		for _, certificate := range identity.Certificate {
			chain = append(chain, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate})...)
		}
		errs = append(errs, native.SetTLSIdentity(string(chain), string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}))))
	}
	return errors.Join(errs...)
}

func (t *nativeTLS) accepts(chain [][]byte) bool {
	err := t.verify(chain)
	if err != nil {
		t.refusal.Store(&err)
	}
	return err == nil
}

// verify applies the rules that the documentation of tls.Config gives for the certificates of a server.
func (t *nativeTLS) verify(chain [][]byte) (err error) {
	certificates, intermediates := make([]*x509.Certificate, len(chain)), x509.NewCertPool()
	for i, data := range chain {
		if certificates[i], err = x509.ParseCertificate(data); err != nil {
			return err
		}
		if i > 0 {
			intermediates.AddCert(certificates[i])
		}
	}
	var verified [][]*x509.Certificate
	if !t.config.InsecureSkipVerify {
		options := x509.VerifyOptions{Roots: t.config.RootCAs, Intermediates: intermediates, DNSName: t.config.ServerName}
		if verified, err = certificates[0].Verify(options); err != nil {
			return &tls.CertificateVerificationError{UnverifiedCertificates: certificates, Err: err}
		}
	}
	if t.config.VerifyPeerCertificate == nil {
		return nil
	}
	return t.config.VerifyPeerCertificate(chain, verified)
}

// lastRefusal returns why a server was last refused, or nil. t may be nil.
func (t *nativeTLS) lastRefusal() error {
	if t == nil || t.refusal.Load() == nil {
		return nil
	}
	return *t.refusal.Load()
}

// mayBeOfTLS reports whether a handshake may have caused an error. Go has more algorithms, and its errors are those of pgx.
func mayBeOfTLS(err error) bool {
	var own *quorate.Error
	if !errors.As(err, &own) || errors.As(err, new(*pgconn.PgError)) {
		return false
	}
	return slices.ContainsFunc(append([]quorate.Cause{{Err: own}}, own.Causes...), func(cause quorate.Cause) bool {
		return cause.Err.Kind == quorate.KindTLS || cause.Err.Kind == quorate.KindDisconnected
	})
}
