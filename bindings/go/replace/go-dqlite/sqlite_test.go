package dqlite_test

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestANodeRunsInAProgramThatExportsItsOwnSQLite(t *testing.T) {
	t.Parallel()
	program := built(t, "sqlite", "-ldflags=-extldflags=-Wl,--wrap=sqlite3_libversion_number")
	// The engine keeps to its own SQLite. The system's libdqlite gets that of the program from the dynamic linker.
	for library, isOfProgram := range map[string]string{"": "false", "libdqlite.so.0": "true"} {
		if library == "" && engineHeaders(t) == "" {
			continue
		}
		command := exec.Command(program, t.TempDir(), newAddresses()[0])
		command.Env = append(os.Environ(), "QUORATE_LIBDQLITE="+library)
		output, err := command.CombinedOutput()
		printed := string(output)
		if err != nil || !strings.HasSuffix(printed, isOfProgram+"\n") || !strings.Contains(printed, "not on the program's 3.999.0") {
			t.Errorf("with %q: %v\n%s", library, err, printed)
		}
	}
}
