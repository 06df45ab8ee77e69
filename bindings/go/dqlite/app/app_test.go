package app_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/quorate/quorate/bindings/go/dqlite"
	"github.com/quorate/quorate/bindings/go/dqlite/app"
	"github.com/quorate/quorate/bindings/go/dqlite/client"
	"github.com/quorate/quorate/bindings/go/internal/testcluster"
	"github.com/quorate/quorate/bindings/go/quorate"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// freeAddress returns an address whose port was free a moment ago.
func freeAddress(t testing.TB) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer listener.Close()
	return listener.Addr().String()
}

func within(t testing.TB, timeout time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	t.Cleanup(cancel)
	return ctx
}

// start starts an app that ends with the test, if not earlier.
func start(t testing.TB, dir string, options ...app.Option) *app.App {
	t.Helper()
	node, err := app.New(dir, options...)
	must(t, err)
	t.Cleanup(func() { must(t, node.Close()) })
	return node
}

// appThreads returns the number of threads of running apps.
//
// A thread that Go starts in a call from one of them has the same name, but accepts signals, which the library's
// threads block.
func appThreads(t testing.TB) (count int) {
	t.Helper()
	statuses, err := filepath.Glob("/proc/self/task/*/status")
	must(t, err)
	for _, name := range statuses {
		// A thread may have ended in the meantime.
		status, _ := os.ReadFile(name)
		_, blocked, _ := strings.Cut(string(status), "\nSigBlk:\t")
		signals, _ := strconv.ParseUint(strings.Split(blocked, "\n")[0], 16, 64)
		if strings.HasPrefix(string(status), "Name:\tquorate-app\n") && signals&(1<<(syscall.SIGTERM-1)) != 0 {
			count++
		}
	}
	return count
}

// goroutines returns the stacks of all goroutines, except for those that Go keeps for C threads that have called it:
// libdqlite's own, which stay for later nodes.
func goroutines() (stacks []string) {
	all := make([]byte, 1<<20)
	for _, stack := range strings.Split(string(all[:runtime.Stack(all, true)]), "\n\n") {
		_, calls, _ := strings.Cut(stack, "\n")
		if !strings.HasPrefix(calls, "runtime.goexit") {
			stacks = append(stacks, stack)
		}
	}
	return stacks
}

// leavesNothing checks at the end of the test that there are no more goroutines than now, and no threads of an app.
func leavesNothing(t testing.TB) {
	before := len(goroutines())
	t.Cleanup(func() {
		// A goroutine or thread that has ended may be visible for a moment longer.
		for deadline := time.Now().Add(2 * time.Second); ; time.Sleep(10 * time.Millisecond) {
			left, threads := goroutines(), appThreads(t)
			if len(left) <= before && threads == 0 {
				return
			}
			if time.Now().After(deadline) {
				t.Fatalf("%d threads of apps, and more than %d goroutines:\n%s", threads, before, strings.Join(left, "\n\n"))
			}
		}
	})
}

func count(t testing.TB, db *sql.DB) (rows int) {
	t.Helper()
	must(t, db.QueryRowContext(within(t, 10*time.Second), "SELECT count(*) FROM item").Scan(&rows))
	return rows
}

func TestTimedANodeWithADatabaseInADirectory(t *testing.T) {
	leavesNothing(t)
	ctx, dir, address := within(t, 20*time.Second), t.TempDir(), freeAddress(t)
	first, err := app.New(dir, app.WithAddress(address), app.WithBusyTimeout(time.Millisecond), app.WithBlockSize(0))
	must(t, err)
	db, err := first.Open(ctx, "app")
	must(t, err)
	_, err = db.Exec("CREATE TABLE item (id INTEGER PRIMARY KEY)")
	must(t, err)
	tx, err := db.Begin()
	must(t, err)
	began := time.Now()
	if _, err := db.Exec("INSERT INTO item VALUES (0)"); err == nil || time.Since(began) > 4*time.Second {
		t.Error("the lock was waited for:", time.Since(began), err)
	}
	must(t, tx.Rollback())
	_, err = db.Exec("INSERT INTO item VALUES (1), (2)")
	must(t, err)
	must(t, db.Close())
	must(t, first.Ready(context.Background()))
	must(t, first.Handover(ctx))
	must(t, first.Close())
	must(t, first.Close())
	var failure *quorate.Error
	if err := first.Ready(ctx); !errors.As(err, &failure) || failure.Kind != quorate.KindClosed {
		t.Fatal(err)
	}

	second := start(t, dir)
	if second.ID() != dqlite.BootstrapID || second.Address() != address {
		t.Fatal(second.ID(), second.Address())
	}
	db, err = sql.Open(second.Driver(), "app")
	must(t, err)
	defer db.Close()
	if rows := count(t, db); rows != 2 {
		t.Fatal(rows)
	}
	cli, err := second.Client(ctx)
	must(t, err)
	defer cli.Close()
	must(t, cli.Weight(ctx, 7))
	if about, err := cli.Describe(ctx); err != nil || about.Weight != 7 {
		t.Fatal(about, err)
	}
}

func TestARestartedSecondNodeFindsItsCluster(t *testing.T) {
	leavesNothing(t)
	first := start(t, t.TempDir(), app.WithAddress(freeAddress(t)))
	dir := t.TempDir()
	second, err := app.New(dir, app.WithAddress(freeAddress(t)), app.WithCluster([]string{first.Address()}))
	must(t, err)
	must(t, second.Ready(within(t, 10*time.Second)))
	must(t, second.Close())
	must(t, start(t, dir).Ready(within(t, 10*time.Second)))
}

func TestInvalidOptionsAreRefusedAtTheStart(t *testing.T) {
	leavesNothing(t)
	dial := func(context.Context, string) (net.Conn, error) { return nil, errors.New("unused") }
	listen, out := newAuthority(t).configs(t)
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer taken.Close()
	for what, options := range map[string][]app.Option{
		"2 voters":          {app.WithVoters(2)},
		"out of range":      {app.WithNetworkLatency(2 * time.Hour)},
		"exclude":           {app.WithTLS(listen, out), app.WithExternalConn(dial, make(chan net.Conn))},
		"two configuration": {app.WithTLS(listen, nil)},
		"a channel":         {app.WithExternalConn(dial, nil)},
		"cannot listen":     {app.WithAddress(taken.Addr().String()), app.WithTLS(listen, out)},
	} {
		if node, err := app.New(t.TempDir(), options...); err == nil || !strings.Contains(err.Error(), what) {
			t.Errorf("%s: %v %v", what, node, err)
		}
	}
}

func TestReadyEndsWithItsContextAndReturnsTheCause(t *testing.T) {
	leavesNothing(t)
	nobody := freeAddress(t)
	told := make(chan string, 1)
	node := start(t, t.TempDir(), app.WithAddress(freeAddress(t)), app.WithCluster([]string{nobody}),
		app.WithLogFunc(func(level client.LogLevel, format string, args ...interface{}) {
			if level == client.LogError {
				told <- fmt.Sprintf(format, args...)
			}
		}))
	ctx := within(t, 300*time.Millisecond)
	if err := node.Ready(ctx); err != context.DeadlineExceeded {
		t.Fatal(err)
	}
	if cause := <-told; !strings.Contains(cause, nobody) {
		t.Fatal(cause)
	}
	cancelled, cancel := context.WithCancel(context.Background())
	time.AfterFunc(50*time.Millisecond, cancel)
	if err := node.Ready(cancelled); err != context.Canceled {
		t.Fatal(err)
	}
}

// startThree starts three nodes that form a cluster, each with options of its own.
func startThree(t *testing.T, addresses [3]string, options func(i int) []app.Option) (nodes [3]*app.App) {
	t.Helper()
	for i := range nodes {
		own := append(options(i), app.WithAddress(addresses[i]), app.WithRolesAdjustmentFrequency(200*time.Millisecond))
		if i > 0 {
			own = append(own, app.WithCluster(addresses[:1]))
		}
		nodes[i] = start(t, t.TempDir(), own...)
		must(t, nodes[i].Ready(within(t, 20*time.Second)))
	}
	return nodes
}

func voters(t testing.TB, node *app.App) (voters int) {
	t.Helper()
	ctx := within(t, 10*time.Second)
	cli, err := node.FindLeader(ctx)
	must(t, err)
	defer cli.Close()
	nodes, err := cli.Cluster(ctx)
	must(t, err)
	for _, node := range nodes {
		if node.Role == client.Voter {
			voters++
		}
	}
	return voters
}

func TestThreeNodesWithCustomTLS(t *testing.T) {
	leavesNothing(t)
	authority := newAuthority(t)
	var told int64
	addresses := [3]string{freeAddress(t), freeAddress(t), freeAddress(t)}
	socket := fmt.Sprintf("@quorate-go-%d", os.Getpid())
	nodes := startThree(t, addresses, func(i int) []app.Option {
		return []app.Option{app.WithTLS(authority.configs(t)), app.WithUnixSocket(fmt.Sprint(socket, "-", i)),
			app.WithRolesAdjustmentHook(func(leader client.NodeInfo, cluster []client.NodeInfo) error {
				if leader.Address != "" && len(cluster) == 3 {
					atomic.AddInt64(&told, 1)
				}
				return nil
			})}
	})
	testcluster.Eventually(t, "three voters", func() bool { return voters(t, nodes[1]) == 3 })
	testcluster.Eventually(t, "the hook to be told", func() bool { return atomic.LoadInt64(&told) > 0 })

	ctx := within(t, 30*time.Second)
	db, err := nodes[2].Open(ctx, "app")
	must(t, err)
	defer db.Close()
	_, err = db.ExecContext(ctx, "CREATE TABLE item (id INTEGER PRIMARY KEY)")
	must(t, err)

	local, err := client.New(ctx, socket+"-1")
	must(t, err)
	must(t, local.Close())

	// Certificates are requested for each connection, and a stranger has none.
	authority.renew(t)
	must(t, nodes[0].Handover(ctx))
	must(t, nodes[0].Close())
	_, err = db.ExecContext(ctx, "INSERT INTO item VALUES (1)")
	must(t, err)
	if rows := count(t, db); rows != 1 {
		t.Fatal(rows)
	}
	soon := within(t, 2*time.Second)
	if cli, err := client.New(soon, addresses[1]); err == nil {
		t.Fatal("a client without TLS was let in", cli)
	}
	_, stranger := newAuthority(t).configs(t)
	dial := client.WithDialFunc(client.DialFuncWithTLS(client.DefaultDialFunc, stranger))
	if cli, err := client.New(soon, addresses[1], dial); err == nil {
		t.Fatal("a client with a certificate of its own was let in", cli)
	}
	_, known := authority.configs(t)
	dial = client.WithDialFunc(client.DialFuncWithTLS(client.DefaultDialFunc, known))
	cli, err := client.New(ctx, addresses[1], dial)
	must(t, err)
	must(t, cli.Close())
}

func TestThreeNodesOverACustomNetwork(t *testing.T) {
	leavesNothing(t)
	t.Setenv("SNAP_INSTANCE_NAME", "example")
	addresses := [3]string{"first", "second", "third"}
	doors := make(map[string]chan net.Conn)
	for _, address := range addresses {
		doors[address] = make(chan net.Conn)
	}
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		ours, theirs := net.Pipe()
		select {
		case doors[address] <- theirs:
			return ours, nil
		case <-ctx.Done():
			_, _ = ours.Close(), theirs.Close()
			return nil, ctx.Err()
		}
	}
	nodes := startThree(t, addresses, func(i int) []app.Option {
		return []app.Option{app.WithExternalConn(dial, doors[addresses[i]])}
	})
	testcluster.Eventually(t, "three voters", func() bool { return voters(t, nodes[2]) == 3 })
	sockets, err := os.ReadFile("/proc/net/unix")
	must(t, err)
	if !strings.Contains(string(sockets), " @snap.example.dqlite-") {
		t.Error("a snap may not use the names of the sockets")
	}
}
