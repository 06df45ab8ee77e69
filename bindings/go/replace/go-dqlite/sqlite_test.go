package dqlite_test

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestANodeRunsInAProgramThatExportsItsOwnSQLite(t *testing.T) {
	t.Parallel()
	command := exec.Command(built(t, "sqlite"), t.TempDir(), newAddresses()[0])
	command.Env = append(os.Environ(), "MINOR=999")
	const expected = "not on the program's 3.999.0: use no SQL that needs the later one\nown: false\n"
	if output, err := command.CombinedOutput(); err != nil || !strings.Contains(string(output), expected) {
		t.Errorf("%v\n%s", err, output)
	}
}
