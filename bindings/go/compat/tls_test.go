package compat

import (
	"bytes"
	"context"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	original "example.org/original"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	replacement "github.com/picodata/picodata-go"
	"github.com/quorate/quorate/bindings/go/internal/testcluster"
)

// relays returns the number of connections whose data goroutines copy to a socket of the library.
func relays() int { return strings.Count(testcluster.Stacks(), "relay.Bridge(") }

// inHardware is a key that can only sign.
type inHardware struct{ crypto.Signer }

func TestTheLibraryEncryptsIfItHonoursTheWholeConfiguration(t *testing.T) {
	refuse := func([][]byte, [][]*x509.Certificate) error { return errors.New("not this one") }
	for name, c := range map[string]struct {
		change   func(*tls.Config)
		isNative bool
	}{
		"roots and a certificate": {func(*tls.Config) {}, true},
		"no verification":         {func(c *tls.Config) { c.InsecureSkipVerify, c.ServerName, c.Certificates = true, "", nil }, true},
		"an address as the name":  {func(c *tls.Config) { c.ServerName = "127.0.0.1" }, true},
		"TLS 1.2":                 {func(c *tls.Config) { c.MaxVersion = tls.VersionTLS12 }, true},
		"a function that accepts": {func(c *tls.Config) {
			c.VerifyPeerCertificate = func(raw [][]byte, chains [][]*x509.Certificate) error {
				_, err := x509.ParseCertificate(raw[len(chains)-1])
				return err
			}
		}, true},
		"a function that refuses": {func(c *tls.Config) { c.InsecureSkipVerify, c.VerifyPeerCertificate = true, refuse }, false},
		"another name":            {func(c *tls.Config) { c.ServerName = "other.invalid" }, false},
		"other roots":             {func(c *tls.Config) { c.RootCAs = x509.NewCertPool() }, false},
		"no name":                 {func(c *tls.Config) { c.ServerName = "" }, false},
		"curves":                  {func(c *tls.Config) { c.CurvePreferences = []tls.CurveID{tls.CurveP384} }, false},
		"a key in hardware": {func(c *tls.Config) {
			c.Certificates = []tls.Certificate{{Certificate: c.Certificates[0].Certificate, PrivateKey: inHardware{c.Certificates[0].PrivateKey.(crypto.Signer)}}}
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			configured := func() (*pgxpool.Config, *atomic.Int64) {
				config := configOf(t, server)
				shown := behindTLS(t, config, false)
				c.change(config.ConnConfig.TLSConfig)
				return config, shown
			}
			config, shownByPgx := configured()
			theirs, refused := original.NewWithConfig(background, config)
			config, shown := configured()
			ours, err := replacement.NewWithConfig(background, config)
			if refused != nil {
				_, reason, _ := strings.Cut(refused.Error(), "tls: ")
				if !errors.As(err, new(*pgconn.ConnectError)) || !strings.Contains(err.Error(), reason) {
					t.Errorf("%v, and with picodata-go: %v", err, refused)
				}
				return
			}
			theirs.Close()
			must(t, err)
			defer ours.Close()
			is(t, only[int](t, ours, "SELECT 1"), 1)
			is(t, shown.Load() > 0, shownByPgx.Load() > 0)
			testcluster.Eventually(t, "the right number of relays", func() bool { return (relays() == 0) == c.isNative })
		})
	}
}

func TestACertificateIsWithheldFromAServerThatNamesOtherCAs(t *testing.T) {
	for _, isNamed := range []bool{false, true} {
		config, cas := configOf(t, server), x509.NewCertPool()
		shown := behindTLSNaming(t, config, false, cas)
		ca, err := x509.ParseCertificate(config.ConnConfig.TLSConfig.Certificates[0].Certificate[0])
		must(t, err)
		if !isNamed {
			ca.RawSubject = bytes.ToLower(ca.RawSubject)
		}
		cas.AddCert(ca)
		is(t, only[int](t, opened(t, config), "SELECT 1"), 1)
		is(t, shown.Load() > 0, isNamed)
	}
}

// That is the default of pgx.
func TestTheLibraryEncryptsIfTheServerOffersIt(t *testing.T) {
	url := strings.Replace(server, "disable", "prefer", 1)
	config := configOf(t, url)
	usual := config.ConnConfig.TLSConfig
	is(t, only[int](t, opened(t, config), "SELECT 1"), 1)
	// This proxy speaks nothing but TLS.
	behindTLS(t, config, false)
	config.ConnConfig.TLSConfig = usual
	is(t, only[int](t, opened(t, config), "SELECT 1"), 1)
	testcluster.Eventually(t, "no relay", func() bool { return relays() == 0 })
}

func TestAServerThatIsRefusedLaterIsAnErrorOfGo(t *testing.T) {
	config := configOf(t, server)
	behindTLS(t, config, false)
	var isRevoked atomic.Bool
	revoked := errors.New("revoked")
	config.ConnConfig.TLSConfig.VerifyPeerCertificate = func([][]byte, [][]*x509.Certificate) error {
		if isRevoked.Load() {
			return revoked
		}
		return nil
	}
	pool := opened(t, config)
	isRevoked.Store(true)
	pool.Reset()
	if _, err := pool.Exec(background, "SELECT 1"); !errors.Is(err, revoked) || !errors.As(err, new(*pgconn.ConnectError)) {
		t.Error(err)
	}
}

// stalling is a connection whose server reads nothing from the first large write on.
type stalling struct {
	net.Conn
	ctx   context.Context
	close func()
}

func (s *stalling) Write(data []byte) (int, error) {
	if len(data) < 4096 {
		return s.Conn.Write(data)
	}
	<-s.ctx.Done()
	return 0, net.ErrClosed
}

func (s *stalling) Close() error { s.close(); return s.Conn.Close() }

func TestCloseClosesEachConnectionOfTheDialFunction(t *testing.T) {
	config := configOf(t, server)
	dial, dialled := config.ConnConfig.DialFunc, make(chan context.Context, 100)
	config.ConnConfig.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		life, end := context.WithCancel(background)
		dialled <- life
		return &stalling{conn, life, end}, nil
	}
	pool := opened(t, config, replacement.WithDisableTopologyManaging())
	short, cancel := context.WithTimeout(background, 300*time.Millisecond)
	defer cancel()
	_, err := pool.Exec(short, "SELECT length($1::bytea)", make([]byte, 1<<20))
	is(t, errors.Is(err, context.DeadlineExceeded), true)
	pool.Close()
	// The request to cancel the statement may still be dialling.
	for range len(dialled) {
		life := <-dialled
		testcluster.Eventually(t, "a closed connection", func() bool { return life.Err() != nil })
	}
	testcluster.Eventually(t, "no relay", func() bool { return relays() == 0 })
}
