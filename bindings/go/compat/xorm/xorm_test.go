//go:build xorm

// Package xorm runs xorm's own tests on quorate, and on pgx and go-sqlite3: make suite-xorm.
package xorm

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/quorate/quorate/bindings/go/internal/testcluster"
	_ "github.com/quorate/quorate/bindings/go/quorate"
)

const module = "xorm.io/xorm@v1.4.3"

func TestXorm(t *testing.T) {
	program := build(t)
	t.Run("postgres", func(t *testing.T) {
		compare(t, run(t, program, "pgx", "pgx", postgres(t)), run(t, program, "quorate on PostgreSQL", "postgres", postgres(t)))
	})
	t.Run("dqlite", func(t *testing.T) {
		peer := run(t, program, "go-sqlite3", "sqlite3", filepath.Join(t.TempDir(), "peer.db"))
		compare(t, peer, run(t, program, "quorate on dqlite", "quorate", testcluster.Single(t, "dqlite").URL))
	})
}

// postgres starts a server, and returns the connection string of an empty database.
func postgres(t *testing.T) string {
	server := testcluster.Single(t, "picodata").URL
	db, err := sql.Open("quorate", server+"?topology=off")
	must(t, err)
	defer db.Close()
	_, err = db.Exec("CREATE DATABASE suite TEMPLATE template0")
	must(t, err)
	return strings.TrimSuffix(server, "/postgres") + "/suite?sslmode=disable"
}

// build compiles the tests in a copy of the module, with only the drivers that are compared, and returns the program.
func build(t *testing.T) string {
	root := t.TempDir()
	tool := func(args ...string) []byte {
		command := exec.Command("go", args...)
		command.Dir, command.Stderr = root, os.Stderr
		output, err := command.Output()
		if err != nil {
			t.Fatalf("go %v: %v\n%s", args, err, output)
		}
		return output
	}
	var download struct{ Dir string }
	must(t, json.Unmarshal(tool("mod", "download", "-json", module), &download))
	must(t, os.CopyFS(root, os.DirFS(download.Dir)))
	tests := filepath.Join(root, "tests")
	must(t, os.CopyFS(tests, os.DirFS("testdata")))
	imports := filepath.Join(tests, "engine_test.go")
	source, err := os.ReadFile(imports)
	must(t, err)
	must(t, os.WriteFile(imports, regexp.MustCompile(`(?m)^\t_ ".*"$`).ReplaceAll(source, nil), 0o644))

	binding, err := filepath.Abs("../..")
	must(t, err)
	const own = "github.com/quorate/quorate/bindings/go"
	tool("mod", "edit", "-require", own+"@v0.0.0", "-replace", own+"="+binding)
	program := filepath.Join(tests, "suite")
	tool("test", "-c", "-mod=mod", "-vet=off", "-tags", "libsqlite3", "-o", program, "./tests")
	return program
}

// result is what one test has printed. Its verdict is PASS, FAIL or SKIP.
type result struct{ verdict, output string }

var ending = regexp.MustCompile(`(?ms)^=== RUN .*?^--- (PASS|FAIL|SKIP): (\S+)`)

func run(t *testing.T, program, title, driver, source string) map[string]result {
	command := exec.Command(program, "-test.v", "-test.timeout=10m", "-show_sql=false", "-db", driver, "-conn_str", source)
	command.Dir = filepath.Dir(program)
	output, err := command.CombinedOutput()
	if !regexp.MustCompile(`(?m)^(PASS|FAIL)$`).Match(output) {
		t.Errorf("%s: the tests did not come to an end: %v\n%s", title, err, output[max(0, len(output)-4000):])
	}
	results, counts := map[string]result{}, map[string]int{}
	for _, match := range ending.FindAllStringSubmatch(string(output), -1) {
		results[match[2]] = result{match[1], match[0]}
		counts[match[1]]++
	}
	fmt.Printf("%s: %d passed, %d failed, %d skipped\n", title, counts["PASS"], counts["FAIL"], counts["SKIP"])
	if counts["PASS"] == 0 {
		t.Errorf("%s: no test has passed", title)
	}
	return results
}

func compare(t *testing.T, peer, own map[string]result) {
	for name, theirs := range peer {
		ours := own[name]
		isRight := ours.verdict == "PASS" || ours.verdict == "SKIP" && theirs.verdict == "SKIP"
		switch {
		case !isRight:
			t.Errorf("%s, on the peer %s:\n%s", name, theirs.verdict, ours.output)
		case theirs.verdict == "FAIL":
			fmt.Printf("    %s fails only on the peer\n", name)
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
