package relay

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"testing"
)

func TestTheNodeLearnsTheSocketOfItsClient(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	node, err := net.Listen("unix", fmt.Sprintf("@quorate-test-%d", os.Getpid()))
	must(err)
	defer node.Close()
	remote, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	defer remote.Close()
	client, err := net.Dial("tcp", remote.Addr().String())
	must(err)
	defer client.Close()
	relayed, err := DialNode(context.Background(), node.Addr().String(), tls.Server(client, &tls.Config{}))
	must(err)
	defer relayed.Close()

	var descriptor, inode uint64
	var peer string
	_, err = fmt.Sscanf(relayed.LocalAddr().String(), "@quorate-client/%d.%d/%s", &descriptor, &inode, &peer)
	must(err)
	socket, err := os.Readlink(fmt.Sprintf("/proc/self/fd/%d", descriptor))
	must(err)
	if socket != fmt.Sprintf("socket:[%d]", inode) || peer != remote.Addr().String() {
		t.Fatalf("%s does not name %s to %s", relayed.LocalAddr(), socket, remote.Addr())
	}
}
