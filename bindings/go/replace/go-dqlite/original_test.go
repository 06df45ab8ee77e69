package dqlite_test

import (
	"bufio"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

var seed = flag.Int64("seed", 1, "the seed of the calls that are made with go-dqlite and with this module")

const (
	module = "github.com/canonical/go-dqlite/v3"
	// margin is how much longer a call may take with this module than with go-dqlite: less than the library's wait for a lock.
	margin = 4 * time.Second
)

// run runs a command in a directory, and returns its output.
func run(t *testing.T, dir string, command ...string) string {
	t.Helper()
	var errors strings.Builder
	process := exec.Command(command[0], command[1:]...)
	process.Dir, process.Stderr = dir, &errors
	output, err := process.Output()
	if err != nil {
		t.Fatalf("%v: %v\n%s%s", command, err, output, &errors)
	}
	return strings.TrimSpace(string(output))
}

// originalSource returns the directory of go-dqlite in the module cache.
func originalSource(t *testing.T) string {
	run(t, "testdata/calls", "go", "mod", "download", module)
	return run(t, "testdata/calls", "go", "list", "-m", "-f", "{{.Dir}}", module)
}

// stockDqlite returns the library of the engine's dqlite without our changes, and the directory of its header.
func stockDqlite(t *testing.T) (library, headers string) {
	root, err := filepath.Abs("../../../..")
	must(t, err)
	library = filepath.Join(root, "target/engine-upstream/libdqlite.so.0")
	if _, err := os.Stat(library); err != nil {
		run(t, root, "make", "stock-dqlite")
	}
	return library, filepath.Join(run(t, root, "engine/sources.sh"), "dqlite/include")
}

// answer is a line of testdata/calls.
type answer struct {
	Name, Result string
	Took         time.Duration
}

// answers builds testdata/calls with go-dqlite or with this module, and runs it against new nodes.
func answers(t *testing.T, isOriginal bool) []answer {
	dir, here := t.TempDir(), run(t, ".", "pwd")
	run(t, ".", "cp", "-R", "testdata/calls/.", dir)
	if isOriginal {
		source, err := os.ReadFile(filepath.Join(originalSource(t), "app/roles.go"))
		must(t, err)
		roles := strings.Replace(string(source), "package app", "package roles", 1)
		must(t, os.WriteFile(filepath.Join(dir, "roles/roles.go"), []byte(roles), 0o600))
	} else {
		run(t, dir, "go", "mod", "edit", "-replace", module+"="+here,
			"-replace", "github.com/quorate/quorate/bindings/go="+filepath.Join(here, "../.."))
	}
	// With this tag, go-dqlite's store uses the system's SQLite, which need not be compiled.
	command := []string{"go", "build", "-mod=mod", "-o", "calls", "-tags", "libsqlite3"}
	if isOriginal {
		// Debian 12's libdqlite is too old for go-dqlite's nodes. A flag for the compiler would keep Go from using its cache.
		library, headers := stockDqlite(t)
		for _, name := range []string{"libdqlite.so", "libdqlite.so.0"} {
			must(t, os.Symlink(library, filepath.Join(dir, name)))
		}
		command = append([]string{"env", "C_INCLUDE_PATH=" + headers, "LIBRARY_PATH=" + dir, "LD_RUN_PATH=" + dir}, command...)
	}
	run(t, dir, command...)

	addresses := newAddresses()
	start(t, 1, addresses[0])
	second := start(t, 2, addresses[1])
	program := exec.Command(filepath.Join(dir, "calls"), fmt.Sprint(*seed), t.TempDir(), addresses[0], addresses[1], addresses[2])
	var errors strings.Builder
	program.Stderr, program.Env = &errors, append(os.Environ(), "GO_DQLITE_MULTITHREAD=1")
	input, err := program.StdinPipe()
	must(t, err)
	output, err := program.StdoutPipe()
	must(t, err)
	must(t, program.Start())
	t.Cleanup(func() { _ = program.Process.Kill() })
	var all []answer
	lines := bufio.NewScanner(output)
	for lines.Buffer(nil, 1<<24); lines.Scan(); {
		if lines.Text() == "stop" {
			must(t, second.Close())
			_, err := io.WriteString(input, "\n")
			must(t, err)
			continue
		}
		all = append(all, answer{})
		must(t, json.Unmarshal(lines.Bytes(), &all[len(all)-1]))
	}
	must(t, lines.Err())
	if err := program.Wait(); err != nil {
		t.Fatalf("after %d calls: %v\n%s", len(all), err, &errors)
	}
	return all
}

// documented returns the calls in the manual's table of differences, and for each whether it differs with every libdqlite.
func documented(t *testing.T) map[string]bool {
	page, err := os.ReadFile("../../../../docs/go-dqlite.md")
	must(t, err)
	_, section, _ := strings.Cut(string(page), "\n### Calls\n")
	section, _, _ = strings.Cut(section, "\n#")
	calls := make(map[string]bool)
	for _, row := range regexp.MustCompile(`(?m)^\| (.*?) \|.*`).FindAllStringSubmatch(section, -1)[2:] {
		calls[strings.ReplaceAll(row[1], "`", "")] = !strings.Contains(row[0], "dqlite 1.")
	}
	return calls
}

func TestTheSameCallsGiveTheSameAnswersButForThoseInTheManual(t *testing.T) {
	var theirs, ours []answer
	hasRun := t.Run("run", func(t *testing.T) {
		t.Run("go-dqlite", func(t *testing.T) { t.Parallel(); theirs = answers(t, true) })
		t.Run("quorate", func(t *testing.T) { t.Parallel(); ours = answers(t, false) })
	})
	if !hasRun {
		return
	}
	if len(ours) != len(theirs) {
		t.Fatalf("%d calls, and %d with go-dqlite", len(ours), len(theirs))
	}
	expected, different := documented(t), 0
	var again []answer
	for i, original := range theirs {
		own := ours[i]
		if own.Took > original.Took+margin {
			// A call that waits by mistake does so each time. A pause of the machine does not meet the same call twice.
			if again == nil {
				again = answers(t, false)
			}
			own.Took = again[i].Took
		}
		isAlways, isKnown := expected[own.Name]
		delete(expected, own.Name)
		both := fmt.Sprintf("%s\ngo-dqlite, in %v: %.400s\n  quorate, in %v: %.400s", own.Name, original.Took, original.Result,
			own.Took, own.Result)
		switch isSame := own.Result == original.Result && own.Took <= original.Took+margin; {
		case !isSame && isKnown:
			different++
			t.Log(both)
		case !isSame:
			t.Errorf("the manual does not have this difference (-seed %d): %s", *seed, both)
		case isAlways:
			t.Errorf("the manual has a difference that there is not: %s", both)
		}
	}
	if len(expected) > 0 {
		t.Errorf("the manual has calls that are not made: %v", expected)
	}
	t.Logf("%d of %d calls differ", different, len(ours))
}
