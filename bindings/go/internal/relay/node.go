package relay

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
	"syscall"
)

// roleUsage is the key usage of a certificate that has a role: see src/net/tls/role.rs.
const roleUsage = "1.2.840.113556.1.8000.2554.20909.58114.57436.19010.44214.2681883.4469730"

// DialNode connects to the node of this process for client, whose handshake is complete. The name of the socket tells the node which
// TCP connection to probe and to list: see RELAYED_CLIENT in engine/src/extensions.h.
func DialNode(ctx context.Context, address string, client net.Conn) (net.Conn, error) {
	if encrypted, ok := client.(*tls.Conn); ok {
		if hasRole(encrypted.ConnectionState()) {
			return nil, errors.New("the client's certificate has a role, which needs a node with the options sslcert, sslkey and sslrootcert")
		}
		client = encrypted.NetConn()
	}
	if name := nameAfter(client); name != "" && strings.HasPrefix(address, "@") {
		dialer := net.Dialer{LocalAddr: &net.UnixAddr{Net: "unix", Name: name}}
		// A sandbox may forbid the name, which is no reason to turn the client away.
		if node, err := dialer.DialContext(ctx, "unix", address); err == nil {
			return node, nil
		}
	}
	return Dial(ctx, address)
}

// hasRole finds what crypto/tls has let pass because the program verifies its clients by itself.
func hasRole(state tls.ConnectionState) bool {
	if len(state.PeerCertificates) == 0 {
		return false
	}
	for _, usage := range state.PeerCertificates[0].UnknownExtKeyUsage {
		if usage.String() == roleUsage {
			return true
		}
	}
	return false
}

// nameAfter returns an empty name unless client has an open TCP socket.
func nameAfter(client net.Conn) (name string) {
	socket, ok := client.(syscall.Conn)
	if !ok {
		return ""
	}
	peer, ok := client.RemoteAddr().(*net.TCPAddr)
	raw, err := socket.SyscallConn()
	if !ok || err != nil {
		return ""
	}
	if err := raw.Control(func(fd uintptr) {
		var status syscall.Stat_t
		if syscall.Fstat(int(fd), &status) == nil {
			name = fmt.Sprintf("@quorate-client/%d.%d/%s", fd, status.Ino, peer)
		}
	}); err != nil {
		return ""
	}
	return name
}
