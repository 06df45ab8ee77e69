package relay

import (
	"io"
	"net"
	"testing"
	"time"
)

func TestAStalledWriteEndsOnlyWithTheOtherSocket(t *testing.T) {
	conn, server := net.Pipe()
	ours, theirs, err := Pair()
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		Bridge(conn, ours)
	}()
	if _, err := theirs.Write([]byte("abc")); err != nil {
		t.Fatal(err)
	}
	select {
	case <-ended:
		t.Fatal("a slow server has ended the relay")
	case <-time.After(3 * stallPeriod):
	}
	if _, err := io.ReadFull(server, make([]byte, 2)); err != nil {
		t.Fatal(err)
	}
	_ = theirs.Close()
	select {
	case <-ended:
	case <-time.After(time.Minute):
		t.Fatal("the relay waits for a server that does not read")
	}
}
