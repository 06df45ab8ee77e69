package testcluster

import (
	"fmt"
	"os"
	"testing"
)

// Skip ends a test that cannot run here, and reports that as tests/README.md describes. It fails CI.
func Skip(t *testing.T, why string) {
	t.Helper()
	line := fmt.Sprintf("NOT RUN: %s: %s", t.Name(), why)
	if path := os.Getenv("QUORATE_TEST_REPORT"); path != "" {
		file, err := os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()
		if _, err := fmt.Fprintln(file, line); err != nil {
			t.Fatal(err)
		}
	}
	t.Skip(line)
}
