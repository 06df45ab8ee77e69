package dqlite_test

import (
	"archive/tar"
	"os"
	"testing"

	"github.com/canonical/go-dqlite/v3/app"
)

// microcluster packs the directory before it recovers a cluster.
func TestTheDirectoryOfAnAppCanBePacked(t *testing.T) {
	dir := t.TempDir()
	node, err := app.New(dir, app.WithAddress(newAddresses()[0]))
	must(t, err)
	defer func() { must(t, node.Close()) }()
	must(t, node.Ready(patiently(t)))
	entries, err := os.ReadDir(dir)
	must(t, err)
	for _, entry := range entries {
		info, err := entry.Info()
		if os.IsNotExist(err) {
			continue
		}
		must(t, err)
		_, err = tar.FileInfoHeader(info, "")
		must(t, err)
	}
}
