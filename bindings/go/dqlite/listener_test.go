package dqlite_test

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"math/big"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/bindings/go/dqlite"
)

// mutualTLS returns a configuration for both ends, with one self-signed certificate.
func mutualTLS(t *testing.T) *tls.Config {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	must(t, err)
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour), DNSNames: []string{"node"}}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	must(t, err)
	certificate, err := x509.ParseCertificate(der)
	must(t, err)
	pool := x509.NewCertPool()
	pool.AddCert(certificate)
	return &tls.Config{
		Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: private}},
		RootCAs:      pool,
		ClientCAs:    pool,
		ClientAuth:   tls.RequireAndVerifyClientCert,
		ServerName:   "node",
	}
}

// serve starts a server behind the listener that wrap returns, and returns a store with its address.
func serve(t *testing.T, id uint64, wrap func(net.Listener) net.Listener, options ...dqlite.ServerOption) (*dqlite.Server, dqlite.ServerStore) {
	info := dqlite.ServerInfo{ID: id, Address: freeAddress(t)}
	listener, err := net.Listen("tcp", info.Address)
	must(t, err)
	server, err := dqlite.NewServer(info, t.TempDir(), options...)
	must(t, err)
	must(t, server.Start(wrap(listener)))
	t.Cleanup(func() {
		must(t, server.Close())
		must(t, server.Close())
		if conn, err := net.Dial("tcp", info.Address); err == nil {
			conn.Close()
			t.Error("the port is open after Close")
		}
	})
	store := dqlite.NewInmemServerStore()
	must(t, store.Set(context.Background(), []dqlite.ServerInfo{info}))
	return server, store
}

func TestServersBehindTLSListenersAdmitOnlyTLS(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	config := mutualTLS(t)
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		return (&tls.Dialer{Config: config}).DialContext(ctx, "tcp", address)
	}
	wrap := func(listener net.Listener) net.Listener { return tls.NewListener(listener, config) }
	_, store := serve(t, 1, wrap, dqlite.WithServerDialFunc(dial))
	two, _ := serve(t, 2, wrap, dqlite.WithServerDialFunc(dial))
	must(t, two.Join(ctx, store, nil))

	// With two voters, a commit needs the connections between them.
	secure, err := patientDriver(store, dqlite.WithDialFunc(dial))
	must(t, err)
	_, err = openDB(t, secure, "app").ExecContext(ctx, "CREATE TABLE t (n)")
	must(t, err)

	plain, err := patientDriver(store)
	must(t, err)
	short, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
	defer cancel()
	if _, err := openDB(t, plain, "app").ExecContext(short, "INSERT INTO t VALUES (1)"); err == nil {
		t.Fatal("a client without TLS has written")
	}
}

type countingListener struct {
	net.Listener
	accepted *int32
}

func (l countingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err == nil {
		atomic.AddInt32(l.accepted, 1)
	}
	return conn, err
}

func TestAServerServesWhatAnyWrappingListenerAccepts(t *testing.T) {
	var accepted int32
	server, store := serve(t, 1, func(listener net.Listener) net.Listener { return countingListener{listener, &accepted} })
	if _, err := server.Cluster(); err != nil || atomic.LoadInt32(&accepted) != 0 {
		t.Fatal("the server does not reach itself directly:", err)
	}
	d, err := patientDriver(store)
	must(t, err)
	_, err = openDB(t, d, "app").Exec("CREATE TABLE t (n)")
	must(t, err)
	if atomic.LoadInt32(&accepted) == 0 {
		t.Fatal("the client has bypassed the listener")
	}
}
