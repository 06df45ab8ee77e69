package main

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"syscall"

	"github.com/canonical/go-dqlite/v3/app"
	"github.com/canonical/go-dqlite/v3/client"
)

// files lists the entries of a directory with their kinds and permissions, without the numbers in their names.
func files(dir string, isListed func(name string) bool) (list []string) {
	seen := make(map[string]bool)
	for _, entry := range must(os.ReadDir(dir)) {
		// A node prepares segments of its log in the background.
		if info, err := entry.Info(); err == nil && isListed(entry.Name()) && !strings.HasPrefix(entry.Name(), "open-") {
			line := fmt.Sprint(regexp.MustCompile(`\d+`).ReplaceAllString(entry.Name(), "N"), " ", info.Mode())
			if !seen[line] {
				seen[line], list = true, append(list, line)
			}
		}
	}
	return list
}

func isShared(name string) bool { return !strings.HasPrefix(name, "quorate") }

func quiet(client.LogLevel, string, ...interface{}) {}

func newApp(dir string, options ...app.Option) (*app.App, error) {
	return app.New(dir, append([]app.Option{app.WithAddress(nobody), app.WithLogFunc(quiet)}, options...)...)
}

func withTLS() app.Option {
	// This is only for its certificate.
	web := httptest.NewTLSServer(nil)
	web.Close()
	pool := x509.NewCertPool()
	pool.AddCert(web.Certificate())
	listen, dial := app.SimpleTLSConfig(web.TLS.Certificates[0], pool)
	return app.WithTLS(listen, dial)
}

// apps runs nodes in this process, at the address that is otherwise unused.
func apps() {
	goroutines := runtime.NumGoroutine()
	dir := must(os.MkdirTemp(directory, ""))
	node := must(newApp(dir))
	call("after the context of App.Open", func(ctx context.Context) (interface{}, error) {
		ending, end := context.WithCancel(ctx)
		must(0, node.Ready(ending))
		db := must(node.Open(ending, "app"))
		defer db.Close()
		end()
		must(db.ExecContext(ctx, "CREATE TABLE t (v)"))
		return fmt.Sprint(node.ID(), node.Address(), node.Driver()), node.Ready(ctx)
	})
	must(0, node.Close())
	call("files of go-dqlite", func(context.Context) (interface{}, error) {
		return fmt.Sprint(files(dir, isShared), string(must(os.ReadFile(filepath.Join(dir, "info.yaml"))))), nil
	})
	call("the other files of a directory", func(context.Context) (interface{}, error) {
		return files(dir, func(name string) bool { return !isShared(name) }), nil
	})
	call("the socket of an app with TLS", func(ctx context.Context) (interface{}, error) {
		node := must(newApp(must(os.MkdirTemp(directory, "")), withTLS(), app.WithCluster([]string{second})))
		defer node.Close()
		return strings.Contains(string(must(os.ReadFile("/proc/net/unix"))), fmt.Sprint("@dqlite-", node.ID())), nil
	})
	failedStarts(dir)
	call("goroutines after the apps", func(ctx context.Context) (interface{}, error) {
		return eventually(ctx, func() bool { return runtime.NumGoroutine() <= goroutines }), nil
	})
}

// failedStarts starts apps that cannot run. used is the directory of one that has run.
func failedStarts(used string) {
	try("start at another address", func(context.Context) error { _, err := newApp(used, app.WithAddress(second)); return err })
	var texts []string
	fail := func(name string, prepare func(dir string), options ...app.Option) {
		call("start with "+name, func(context.Context) (interface{}, error) {
			dir := must(os.MkdirTemp(directory, ""))
			prepare(dir)
			node, err := newApp(dir, options...)
			if err == nil {
				return "runs", node.Close()
			}
			texts = append(texts, err.Error())
			// A later start takes these files for those of a member.
			return files(dir, func(name string) bool { return strings.HasSuffix(name, ".yaml") }), nil
		})
	}
	write := func(name, text string) func(string) {
		return func(dir string) { must(0, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600)) }
	}
	nothing := func(string) {}
	fail("an even number of voters", nothing, app.WithVoters(4))
	fail("an address without a host", nothing, app.WithAddress("no address"))
	fail("a damaged info.yaml", write("info.yaml", "["))
	taken := must(net.Listen("tcp", nobody))
	fail("a port in use", nothing)
	fail("TLS and a port in use", nothing, withTLS())
	call("cause of a port in use", func(context.Context) (interface{}, error) {
		_, err := newApp(must(os.MkdirTemp(directory, "")), withTLS())
		return errors.Is(err, syscall.EADDRINUSE), nil
	})
	must(0, taken.Close())
	fail("a free port", nothing)
	call("the error of a start that fails", func(context.Context) (interface{}, error) { return texts, nil })
}
