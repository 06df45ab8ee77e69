package app_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/quorate/quorate/bindings/go/dqlite/app"
)

func TestDiskModeIsStorageOnDisk(t *testing.T) {
	leavesNothing(t)
	dir, address := t.TempDir(), freeAddress(t)
	for index, step := range []struct {
		options []app.Option
		onDisk  bool
	}{
		{nil, true},
		{[]app.Option{app.WithOption("storage", "memory")}, false},
		{[]app.Option{app.WithDiskMode(true), app.WithDiskMode(false)}, false},
		{[]app.Option{app.WithDiskMode(true)}, true},
		// Its data may be larger than the memory by now.
		{[]app.Option{app.WithDiskMode(false)}, true},
		{[]app.Option{app.WithOption("storage", "memory"), app.WithDiskMode(false)}, false},
	} {
		node, err := app.New(dir, append(step.options, app.WithAddress(address))...)
		must(t, err)
		must(t, node.Ready(within(t, time.Minute)))
		must(t, node.Close())
		if _, err := os.Stat(filepath.Join(dir, "quorate-on-disk")); (err == nil) != step.onDisk {
			t.Errorf("step %d: %v", index, err)
		}
	}
}
