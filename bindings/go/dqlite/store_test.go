package dqlite_test

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/quorate/quorate/bindings/go/dqlite"
	"github.com/quorate/quorate/bindings/go/dqlite/client"
	"github.com/quorate/quorate/bindings/go/dqlite/driver"
	"github.com/quorate/quorate/bindings/go/internal/testcluster"
)

// programStore is a store that the program implements.
type programStore struct{ client.NodeStore }

func TestADriverOnlyReadsATableOfTheProgram(t *testing.T) {
	cluster := testcluster.Dqlite(t)
	own, err := sql.Open("quorate", cluster.URL)
	must(t, err)
	defer own.Close()
	_, err = own.Exec("CREATE TABLE members (address TEXT, name TEXT); CREATE TABLE seeds (address TEXT)")
	must(t, err)
	members := client.NewNodeStore(own, "main", "members", "address")
	seeds := client.NewNodeStore(own, "main", "seeds", "address")
	for _, store := range []client.NodeStore{members, seeds} {
		must(t, store.Set(context.Background(), []client.NodeInfo{{Address: addresses(cluster.URL)[0]}}))
	}

	for name, c := range map[string]struct {
		open  func(client.NodeStore, ...dqlite.DriverOption) (*dqlite.Driver, error)
		store client.NodeStore
	}{
		"other columns":     {dqlite.NewDriver, members},
		"any table":         {driver.New, seeds},
		"an implementation": {driver.New, programStore{members}},
	} {
		var refreshes int64
		d, err := c.open(c.store, dqlite.WithLogFunc(func(_ dqlite.LogLevel, format string, values ...interface{}) {
			if strings.Contains(fmt.Sprintf(format, values...), "the cluster has 3 nodes") {
				atomic.AddInt64(&refreshes, 1)
			}
		}))
		must(t, err)
		must(t, openDB(t, d, "app").Ping())
		testcluster.Eventually(t, "the list of the leader", func() bool { return atomic.LoadInt64(&refreshes) > 0 })
		nodes, err := c.store.Get(context.Background())
		must(t, err)
		if len(nodes) != 1 {
			t.Fatal(name, nodes)
		}
	}
}
