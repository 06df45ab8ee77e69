// Package benchmark measures reads and writes of keys and values on a cluster. It is quorate's replacement for go-dqlite's
// package, and writes reports of the same form.
package benchmark

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/canonical/go-dqlite/v3/app"
	"github.com/canonical/go-dqlite/v3/client"
)

// clusterPause is the pause between two checks of whether the cluster is complete.
const clusterPause = 100 * time.Millisecond

// Benchmark is a workload for a database. It writes to the table `model`.
type Benchmark struct {
	app                         *app.App
	db                          *sql.DB
	dir                         string
	cluster                     []string
	clusterTimeout, duration    time.Duration
	workers, keySize, valueSize int
	reads                       bool
}

// Option configures a Benchmark.
type Option func(*Benchmark)

// WithWorkload sets the workload: "KvReadWrite" reads as often as it writes, and any other, the default, only writes.
func WithWorkload(workload string) Option {
	return func(b *Benchmark) { b.reads = strings.EqualFold(workload, "KvReadWrite") }
}

// WithDuration sets for how many seconds the workload runs. The default is 60.
func WithDuration(seconds int) Option {
	return func(b *Benchmark) { b.duration = time.Duration(seconds) * time.Second }
}

// WithWorkers sets how many goroutines run the workload. The default is 1.
func WithWorkers(n int) Option { return func(b *Benchmark) { b.workers = n } }

// WithKvKeySize sets the size of a key. The default is 32 bytes.
func WithKvKeySize(bytes int) Option { return func(b *Benchmark) { b.keySize = bytes } }

// WithKvValueSize sets the size of a value. The default is 1024 bytes.
func WithKvValueSize(bytes int) Option { return func(b *Benchmark) { b.valueSize = bytes } }

// WithCluster sets the addresses of the nodes that must be members, and online, before the workload starts.
func WithCluster(cluster []string) Option { return func(b *Benchmark) { b.cluster = cluster } }

// WithClusterTimeout sets how many seconds to wait for the nodes of WithCluster. The default is 60.
func WithClusterTimeout(seconds int) Option {
	return func(b *Benchmark) { b.clusterTimeout = time.Duration(seconds) * time.Second }
}

// New returns a benchmark of db, a database of app, that writes its reports to the folder `results` in dir.
func New(app *app.App, db *sql.DB, dir string, options ...Option) (*Benchmark, error) {
	b := &Benchmark{app: app, db: db, dir: dir}
	b.clusterTimeout, b.duration, b.workers, b.keySize, b.valueSize = time.Minute, time.Minute, 1, 32, 1024
	for _, option := range options {
		option(b)
	}
	if b.workers < 0 || b.keySize < 0 || b.valueSize < 0 {
		return nil, errors.New("the number of workers and the sizes of keys and values must not be negative")
	}
	return b, nil
}

// Run waits for the cluster, runs the workload until its duration has elapsed or ch delivers a signal, and writes the
// reports.
func (b *Benchmark) Run(ch <-chan os.Signal) error {
	if _, err := b.db.Exec("CREATE TABLE IF NOT EXISTS model (key TEXT UNIQUE, value TEXT)"); err != nil {
		return err
	}
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	go func() {
		select {
		case <-ch:
			stop()
		case <-ctx.Done():
		}
	}()
	if err := b.waitForCluster(ctx); err != nil {
		return err
	}
	results := filepath.Join(b.dir, "results")
	if err := os.MkdirAll(results, 0o755); err != nil {
		return err
	}
	timed, cancel := context.WithTimeout(ctx, b.duration)
	defer cancel()
	reports := make([]map[string]*report, b.workers)
	var running sync.WaitGroup
	for worker := range reports {
		running.Add(1)
		go func(worker int) {
			defer running.Done()
			reports[worker] = b.work(timed, rand.New(rand.NewSource(time.Now().UnixNano()+int64(worker))))
		}(worker)
	}
	running.Wait()
	for worker := range reports {
		for kind, report := range reports[worker] {
			name := fmt.Sprintf("%d-%s-%d", worker, kind, time.Now().Unix())
			if err := os.WriteFile(filepath.Join(results, name), []byte(report.String()), 0o644); err != nil {
				return err
			}
		}
	}
	fmt.Println("The reports are in", results)
	return nil
}

func (b *Benchmark) waitForCluster(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, b.clusterTimeout)
	defer cancel()
	for !b.hasCluster(ctx) {
		select {
		case <-time.After(clusterPause):
		case <-ctx.Done():
			if ctx.Err() == context.Canceled {
				return errors.New("benchmark stopped, signal received while waiting for cluster")
			}
			return fmt.Errorf("timed out waiting for cluster: %w", ctx.Err())
		}
	}
	return nil
}

// hasCluster reports whether all nodes that the benchmark needs are members and accept connections.
func (b *Benchmark) hasCluster(ctx context.Context) bool {
	own, err := b.app.Client(ctx)
	if err != nil {
		return false
	}
	defer own.Close()
	nodes, err := own.Cluster(ctx)
	if err != nil {
		return false
	}
	isMember := make(map[string]bool)
	for _, node := range nodes {
		isMember[node.Address] = true
	}
	for _, address := range b.cluster {
		if !isMember[address] {
			return false
		}
		conn, err := client.DefaultDialFunc(ctx, address)
		if err != nil {
			return false
		}
		_ = conn.Close()
	}
	return true
}

// work runs the workload until ctx ends, and returns a report for each kind of call that it has made.
func (b *Benchmark) work(ctx context.Context, random *rand.Rand) map[string]*report {
	letters := func(count int) string {
		text := make([]byte, count)
		for i := range text {
			text[i] = byte('a' + random.Intn(26))
		}
		return string(text)
	}
	reports := make(map[string]*report)
	measure := func(kind string, call func() error) error {
		start := time.Now()
		err := call()
		if ctx.Err() == nil {
			if reports[kind] == nil {
				reports[kind] = &report{}
			}
			reports[kind].add(start, time.Since(start), err)
		}
		return err
	}
	var keys []string
	for ctx.Err() == nil {
		if b.reads && len(keys) > 0 && random.Intn(2) == 0 {
			key := keys[random.Intn(len(keys))]
			// The report has the error.
			_ = measure("query", func() error {
				return b.db.QueryRowContext(ctx, "SELECT value FROM model WHERE key = ?", key).Scan(new(string))
			})
			continue
		}
		// Half of a value can be compressed.
		key, value := letters(b.keySize), strings.Repeat(letters(1), b.valueSize/2)+letters(b.valueSize-b.valueSize/2)
		err := measure("exec", func() error {
			_, err := b.db.ExecContext(ctx, "INSERT OR REPLACE INTO model VALUES (?, ?)", key, value)
			return err
		})
		if err == nil && b.reads {
			keys = append(keys, key)
		}
	}
	return reports
}

// report holds the times and the errors of one kind of call.
type report struct {
	calls, failures          int
	total, longest, shortest time.Duration
	times, errors            strings.Builder
}

func (r *report) add(start time.Time, took time.Duration, err error) {
	if err != nil {
		r.failures++
		fmt.Fprintln(&r.errors, start.UnixNano(), err)
		return
	}
	r.calls++
	r.total += took
	if took > r.longest {
		r.longest = took
	}
	if took < r.shortest || r.calls == 1 {
		r.shortest = took
	}
	fmt.Fprintln(&r.times, start.UnixNano(), milliseconds(took))
}

func milliseconds(d time.Duration) string { return fmt.Sprintf("%.6f", d.Seconds()*1000) }

func (r *report) String() string {
	var mean time.Duration
	if r.calls > 0 {
		mean = r.total / time.Duration(r.calls)
	}
	var text strings.Builder
	fmt.Fprintf(&text, "n %d\nn_err %d\n", r.calls, r.failures)
	fmt.Fprintf(&text, "avg [ms] %s\nmax [ms] %s\nmin [ms] %s\n", milliseconds(mean), milliseconds(r.longest), milliseconds(r.shortest))
	fmt.Fprintf(&text, "measurements [timestamp in ns] [ms]\n%s\nerrors\n%s\n", &r.times, &r.errors)
	return text.String()
}
