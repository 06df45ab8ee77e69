package app_test

import (
	"context"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/quorate/quorate/bindings/go/dqlite/app"
	"github.com/quorate/quorate/bindings/go/dqlite/client"
)

func init() {
	dir := os.Getenv("INIT_DIRECTORY")
	if dir == "" {
		return
	}
	check := func(err error) {
		if err != nil {
			panic(err)
		}
	}
	adjusted := make(chan struct{}, 1000)
	hook := func(client.NodeInfo, []client.NodeInfo) error {
		adjusted <- struct{}{}
		return nil
	}
	node, err := app.New(dir, app.WithAddress(os.Getenv("INIT_ADDRESS")),
		app.WithRolesAdjustmentFrequency(100*time.Millisecond), app.WithRolesAdjustmentHook(hook))
	check(err)
	db, err := node.Open(context.Background(), "early")
	check(err)
	_, err = db.Exec("CREATE TABLE t (n)")
	check(err)
	<-adjusted
	check(db.Close())
	check(node.Close())
}

func TestAnAppRunsInAnInitFunction(t *testing.T) {
	child := exec.CommandContext(within(t, 30*time.Second), os.Args[0], "-test.run=^$")
	child.Env = append(os.Environ(), "INIT_DIRECTORY="+t.TempDir(), "INIT_ADDRESS="+freeAddress(t))
	if output, err := child.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, output)
	}
}
