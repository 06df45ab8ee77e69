package dqlite_test

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestANodeRunsInAProgramThatExportsItsOwnSQLite(t *testing.T) {
	t.Parallel()
	program := built(t, "sqlite")
	// The engine keeps to its own SQLite. The system's libdqlite gets that of the program from the dynamic linker.
	for _, c := range []struct {
		library, minor string
		runs           bool
		expected       string
	}{
		{"", "999", true, "not on the program's 3.999.0: use no SQL that needs the later one\nown: false\n"},
		{"libdqlite.so.0", "54", true, "own: true\n"},
		{"libdqlite.so.0", "55", false, "cannot write with SQLite 3.55.0"},
	} {
		if c.library == "" && engineHeaders(t) == "" {
			continue
		}
		command := exec.Command(program, t.TempDir(), newAddresses()[0])
		command.Env = append(os.Environ(), "QUORATE_LIBDQLITE="+c.library, "MINOR="+c.minor)
		if output, err := command.CombinedOutput(); (err == nil) != c.runs || !strings.Contains(string(output), c.expected) {
			t.Errorf("%+v: %v\n%s", c, err, output)
		}
	}
}
