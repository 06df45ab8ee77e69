package dqlite_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/quorate/quorate/bindings/go/dqlite"
)

// The servers are known by addresses at which nothing listens, so only the dial function connects them.
func TestServersBootstrapOnceBesideOtherFilesAndMeetByTheirDialFunction(t *testing.T) {
	var infos []dqlite.ServerInfo
	dirs, actual := map[uint64]string{}, map[string]string{}
	for id := uint64(1); id <= 3; id++ {
		info := dqlite.ServerInfo{ID: id, Address: fmt.Sprintf("127.0.0.%d:1", id)}
		infos, dirs[id], actual[info.Address] = append(infos, info), t.TempDir(), freeAddress(t)
		must(t, os.Mkdir(filepath.Join(dirs[id], "lost+found"), 0o700))
		must(t, os.WriteFile(filepath.Join(dirs[id], "notes.txt"), []byte("kept"), 0o600))
	}
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", actual[address])
	}
	store := dqlite.NewInmemServerStore()
	must(t, store.Set(t.Context(), infos))
	for life, expected := range []error{nil, dqlite.ErrServerCantBootstrap} {
		t.Run(fmt.Sprint("start ", life), func(t *testing.T) {
			var server *dqlite.Server
			for _, info := range infos {
				var err error
				server, err = dqlite.NewServer(info, dirs[info.ID], dqlite.WithServerDialFunc(dial))
				must(t, err)
				if err := server.Bootstrap(infos); err != expected {
					t.Fatal(err)
				}
				listener, err := net.Listen("tcp", actual[info.Address])
				must(t, err)
				must(t, server.Start(listener))
				defer server.Close()
			}
			d, err := patientDriver(store, dqlite.WithDialFunc(dial), dqlite.WithContextTimeout(time.Minute))
			must(t, err)
			_, err = openDB(t, d, "app").Exec(fmt.Sprintf("CREATE TABLE t%d (n)", life))
			must(t, err)
			if members, err := server.Cluster(); len(members) != 3 {
				t.Fatal(members, err)
			}
		})
	}
}

func TestAWrongListDoesNotPassForAnEarlierBootstrap(t *testing.T) {
	one, two := dqlite.ServerInfo{ID: 1, Address: "127.0.0.1:1"}, dqlite.ServerInfo{ID: 2, Address: "127.0.0.2:1"}
	for own, list := range map[dqlite.ServerInfo][]dqlite.ServerInfo{
		one: {{ID: 1, Address: "localhost:1"}, two},
		two: {two, {ID: 3, Address: "127.0.0.3:1"}},
	} {
		server, err := dqlite.NewServer(own, t.TempDir())
		must(t, err)
		if err := server.Bootstrap(list); err == nil || errors.Is(err, dqlite.ErrServerCantBootstrap) {
			t.Errorf("%v: %v", list, err)
		}
	}
}
