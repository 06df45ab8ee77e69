// Package testcluster starts real clusters for tests, with bindings/testing/cluster.py, which all bindings share.
package testcluster

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"
)

// Cluster is a running cluster. Only one goroutine at a time may give it orders.
type Cluster struct {
	URL     string
	command *exec.Cmd
	orders  io.WriteCloser
	said    *bufio.Reader
}

// Dqlite starts a cluster of three dqlite nodes, which ends with the test.
func Dqlite(t testing.TB) *Cluster { return forTest(t, "dqlite", size) }

// Picodata starts three PostgreSQL servers that look like one Picodata cluster, which end with the test.
func Picodata(t testing.TB) *Cluster { return forTest(t, "picodata", size) }

// Standin starts a stand-in for a Picodata cluster of three instances, which behaves like Picodata and ends with the
// test.
func Standin(t testing.TB) *Cluster { return forTest(t, "standin", size) }

// Single starts one instance of a kind, "dqlite" or "picodata", which ends with the test.
func Single(t testing.TB, kind string) *Cluster { return forTest(t, kind, 1) }

// size is the number of nodes in a cluster.
const size = 3

func forTest(t testing.TB, kind string, count int) *Cluster {
	t.Helper()
	c, err := start(kind, count)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.stop)
	return c
}

// Run starts a cluster of a kind, "dqlite" or "picodata", for all tests of a package, passes it to use, and runs the
// tests. It returns the exit status of the process. It is for TestMain.
func Run(m *testing.M, kind string, use func(*Cluster)) int {
	c, err := start(kind, size)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer c.stop()
	use(c)
	return m.Run()
}

func start(kind string, count int) (*Cluster, error) {
	_, file, _, _ := runtime.Caller(0)
	script := filepath.Join(filepath.Dir(file), "../../../testing/cluster.py")
	command := exec.Command("python3", script, kind, strconv.Itoa(count))
	orders, err := command.StdinPipe()
	if err != nil {
		return nil, err
	}
	output, err := command.StdoutPipe()
	if err != nil {
		return nil, err
	}
	var stderr strings.Builder
	command.Stderr = &stderr
	if err := command.Start(); err != nil {
		return nil, err
	}
	c := &Cluster{command: command, orders: orders, said: bufio.NewReader(output)}
	line, err := c.said.ReadString('\n')
	if err != nil || !strings.HasPrefix(line, "ready ") {
		c.stop()
		return nil, fmt.Errorf("the cluster did not start: %q, %v\n%s", line, err, stderr.String())
	}
	c.URL = strings.TrimSpace(strings.TrimPrefix(line, "ready "))
	// To a server that is called Picodata, the library sends parameters that PostgreSQL refuses.
	c.URL = strings.Replace(c.URL, "picodata://", "postgres://", 1)
	return c, nil
}

func (c *Cluster) stop() {
	_ = c.orders.Close()
	_ = c.command.Wait()
}

// Order gives an order and returns the reply.
func (c *Cluster) Order(t testing.TB, order string) string {
	t.Helper()
	if _, err := fmt.Fprintln(c.orders, order); err != nil {
		t.Fatal(err)
	}
	line, err := c.said.ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	line = strings.TrimSpace(line)
	if line != "ok" && !strings.HasPrefix(line, "ok ") {
		t.Fatalf("%s: %s", order, line)
	}
	return strings.TrimSpace(strings.TrimPrefix(line, "ok"))
}

// Eventually waits until f returns true.
func Eventually(t testing.TB, what string, f func() bool) {
	t.Helper()
	for deadline := time.Now().Add(20 * time.Second); ; {
		if f() {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%s did not come to pass", what)
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// Stacks returns the stack traces of all goroutines.
func Stacks() string {
	for stacks := make([]byte, 1<<20); ; stacks = make([]byte, 2*len(stacks)) {
		if n := runtime.Stack(stacks, true); n < len(stacks) {
			return string(stacks[:n])
		}
	}
}

// Waiting returns the number of goroutines that wait in a function, which is named as in a stack trace. Goroutines
// that wait in C do not count: they occupy a thread.
func Waiting(function string) int {
	count := 0
	for _, stack := range strings.Split(Stacks(), "\n\n") {
		state, _, _ := strings.Cut(stack, "\n")
		isWaiting := strings.Contains(state, "[select") || strings.Contains(state, "[IO wait")
		if isWaiting && strings.Contains(stack, function) {
			count++
		}
	}
	return count
}

// The functions in which goroutines wait for a free connection, and for the reply to a statement.
const (
	WaitQueue = "capi.(*queue).enter"
	WaitReply = "capi.(*socket).await"
)

// Threads returns the number of operating system threads of the process.
func Threads(t testing.TB) int {
	t.Helper()
	entries, err := os.ReadDir("/proc/self/task")
	if err != nil {
		t.Fatal(err)
	}
	return len(entries)
}
