package relay

import (
	"context"
	"net"
	"strings"
)

// Dial connects to a TCP address, or to a Unix socket if the address begins with @.
func Dial(ctx context.Context, address string) (net.Conn, error) {
	network := "tcp"
	if strings.HasPrefix(address, "@") {
		network = "unix"
	}
	var dialer net.Dialer
	return dialer.DialContext(ctx, network, address)
}
