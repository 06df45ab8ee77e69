package app

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/bindings/go/dqlite/client"
	"github.com/quorate/quorate/bindings/go/internal/capi"
	"github.com/quorate/quorate/bindings/go/internal/relay"
)

const (
	// handshakeTimeout is how long a client may take for the TLS handshake.
	handshakeTimeout = 10 * time.Second
	// acceptPause is the pause after a connection could not be accepted, for example for lack of descriptors.
	acceptPause = 100 * time.Millisecond
	// keepAlive is the interval at which a silent peer is probed: a machine that is gone does not report that.
	keepAlive = 3 * time.Second
)

// upgraded is what go-dqlite's apps send to a client that they take over from an HTTP server, and what their dial
// functions read. It lacks the name of the protocol.
const upgraded = "HTTP/1.1 101 Switching Protocols\r\nUpgrade: %s\r\n\r\n"

// proxy relays the connections between an app's node and others, if TLS or the program's own network is between
// them. The node itself listens on a Unix socket of this process.
type proxy struct {
	log client.LogFunc
	// dial connects to another node.
	dial client.DialFunc
	// upgrade converts an accepted connection to one that can be relayed to the node.
	upgrade func(context.Context, net.Conn) (net.Conn, error)
	// accepted delivers the connections that the program accepts. It is nil if there is a listener.
	accepted chan net.Conn
	listener net.Listener

	// ctx ends when the app closes.
	ctx       context.Context
	end       context.CancelFunc
	relayed   relay.Group
	accepting sync.WaitGroup
}

// newProxy returns the proxy that the options require, or nil if the library needs none.
func newProxy(o *options) (*proxy, error) {
	misuse := func(text string) (*proxy, error) { return nil, capi.Errorf(capi.KindMisuse, "%s", text) }
	hasTLS, isExternal := o.listen != nil || o.dialTLS != nil, o.external != nil || o.accepted != nil
	p := &proxy{log: o.log}
	switch {
	case !hasTLS && !isExternal:
		return nil, nil
	case hasTLS && isExternal:
		return misuse("WithTLS and WithExternalConn exclude each other: set up TLS in the dial function of WithExternalConn")
	case hasTLS:
		if o.listen == nil || o.dialTLS == nil {
			return misuse("WithTLS needs two configurations: one to listen with, and one to dial with")
		}
		dialer := net.Dialer{KeepAlive: keepAlive}
		plain := func(ctx context.Context, address string) (net.Conn, error) {
			return dialer.DialContext(ctx, "tcp", address)
		}
		p.dial = client.DialFuncWithTLS(plain, o.dialTLS)
		p.upgrade = func(ctx context.Context, conn net.Conn) (net.Conn, error) {
			server := tls.Server(conn, o.listen)
			return server, server.HandshakeContext(ctx)
		}
	default:
		if o.external == nil || o.accepted == nil {
			return misuse("WithExternalConn needs a dial function and a channel of accepted connections")
		}
		p.dial, p.accepted, p.upgrade = o.external, o.accepted, o.upgradeExternal
	}
	p.ctx, p.end = context.WithCancel(context.Background())
	return p, nil
}

func (o *options) upgradeExternal(_ context.Context, conn net.Conn) (net.Conn, error) {
	switch conn.(type) {
	case *net.TCPConn, *tls.Conn:
		_, err := fmt.Fprintf(conn, upgraded, o.protocol)
		return conn, err
	}
	return conn, nil
}

func (p *proxy) isOpen() bool { return p.ctx.Err() == nil }

// open accepts connections at address and relays them to the node, which listens at local.
func (p *proxy) open(address, local string) error {
	next := func() (net.Conn, error) {
		select {
		case <-p.ctx.Done():
		case conn, ok := <-p.accepted:
			if ok {
				return conn, nil
			}
		}
		return nil, net.ErrClosed
	}
	if p.accepted == nil {
		config := net.ListenConfig{KeepAlive: keepAlive}
		listener, err := config.Listen(p.ctx, "tcp", address)
		if err != nil {
			return fmt.Errorf("the node cannot listen at its address: %w", err)
		}
		p.listener = listener
		next = listener.Accept
	}
	p.accepting.Add(1)
	go func() {
		defer p.accepting.Done()
		p.acceptAll(next, local)
	}()
	return nil
}

func (p *proxy) acceptAll(next func() (net.Conn, error), local string) {
	for {
		conn, err := next()
		switch {
		case err == nil && conn != nil:
			p.relayed.Go(conn, func() { p.relayToNode(conn, local) })
		case errors.Is(err, net.ErrClosed) || !p.isOpen():
			return
		case err != nil:
			p.log(client.LogError, "accepting a connection: %v", err)
			time.Sleep(acceptPause)
		}
	}
}

func (p *proxy) relayToNode(conn net.Conn, local string) {
	ctx, cancel := context.WithTimeout(p.ctx, handshakeTimeout)
	defer cancel()
	remote, err := p.upgrade(ctx, conn)
	if err != nil {
		if p.isOpen() {
			p.log(client.LogWarn, "refused a connection from %s: %v", conn.RemoteAddr(), err)
		}
		return
	}
	node, err := relay.DialNode(ctx, local, remote)
	if err != nil {
		if p.isOpen() {
			p.log(client.LogError, "cannot connect to the node of this app: %v", err)
		}
		return
	}
	relay.Carry(remote, node)
}

// dialForNode connects the app's node to another one. If the connection has to be relayed, the relay ends with the
// app.
func (p *proxy) dialForNode(ctx context.Context, address string) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(p.ctx, cancel)()
	conn, err := p.dial(ctx, address)
	if err != nil || conn == nil {
		return nil, err
	}
	if relay.IsSocket(conn) {
		return conn, nil
	}
	ours, theirs, err := relay.Pair()
	if err != nil {
		_ = conn.Close()
		return nil, err
	}
	if !p.relayed.Go(conn, func() { relay.Bridge(conn, ours) }) {
		_ = ours.Close()
		_ = theirs.Close()
		return nil, net.ErrClosed
	}
	return theirs, nil
}

// close stops accepting connections.
func (p *proxy) close() {
	p.end()
	if p.listener != nil {
		_ = p.listener.Close()
	}
}

// wait ends the connections that are still relayed, and waits until no goroutine is left.
func (p *proxy) wait() {
	p.accepting.Wait()
	p.relayed.Close()
}

// sockets is the number of sockets that this process has named.
var sockets uint64

// localSocket returns the address at which the node listens within this process, or an empty string if the system
// chooses it. A snap may only use names that begin with its own.
func (o *options) localSocket() string {
	snap := os.Getenv("SNAP_INSTANCE_NAME")
	if o.socket != "" || snap == "" {
		return o.socket
	}
	return fmt.Sprintf("@snap.%s.dqlite-%d-%d", snap, os.Getpid(), atomic.AddUint64(&sockets, 1))
}
