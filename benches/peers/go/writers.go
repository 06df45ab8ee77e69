package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"math/rand"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/canonical/go-dqlite/v3/driver"
)

// writersResult is one round of one driver.
type writersResult struct {
	Driver  string  `json:"driver"`
	Writers int     `json:"writers"`
	Rate    float64 `json:"rate"`
	P99     float64 `json:"p99_ms"`
	Errors  int     `json:"errors"`
	// Locked counts the errors "database is locked" that the program has retried.
	Locked int `json:"locked"`
}

// The loop that users of go-dqlite write: a limited number of attempts, with random pauses that double.
const (
	attempts     = 250
	firstPause   = time.Millisecond
	longestPause = 100 * time.Millisecond
)

// insert writes one row, and returns how often the database was locked.
func insert(db *sql.DB, value int) (locked int, err error) {
	for pause := firstPause; ; pause = min(2*pause, longestPause) {
		_, err = db.ExecContext(context.Background(), "INSERT INTO entry (value) VALUES (?)", value)
		var theirs driver.Error
		if !errors.As(err, &theirs) || theirs.Code&0xff != driver.ErrBusy || locked == attempts {
			return locked, err
		}
		locked++
		time.Sleep(pause/2 + time.Duration(rand.Int63n(int64(pause))))
	}
}

// writeFor has this many goroutines insert until the time is over and each has finished its last row.
func writeFor(db *sql.DB, writers int, length time.Duration) writersResult {
	result := writersResult{Writers: writers}
	var times []time.Duration
	var mu sync.Mutex
	var running sync.WaitGroup
	end := time.Now().Add(length)
	for writer := range writers {
		running.Go(func() {
			for begun := time.Now(); begun.Before(end); begun = time.Now() {
				locked, err := insert(db, writer)
				ended := time.Now()
				mu.Lock()
				times = append(times, ended.Sub(begun))
				result.Locked += locked
				if err != nil {
					result.Errors++
				} else if ended.Before(end) {
					result.Rate += 1 / length.Seconds()
				}
				mu.Unlock()
			}
		})
	}
	running.Wait()
	slices.Sort(times)
	result.P99 = times[len(times)*99/100].Seconds() * 1e3
	return result
}

// measureWriters prints the rounds of INSERTs from 1, 8 and 64 goroutines, in which the drivers take turns.
func measureWriters(location string, rounds int) {
	ours := func(options string) source {
		return source{options, true, func() (*sql.DB, error) { return sql.Open("quorate", location+"?"+options) }}
	}
	defaults := source{"defaults", true, func() (*sql.DB, error) { return sql.Open("quorate", location) }}
	sources := []source{dqliteSources(location)[1], defaults, ours("group_commit=on"), ours("group_commit=on&exactly_once=on")}
	answers := json.NewEncoder(os.Stdout)
	for _, writers := range []int{1, 8, 64} {
		var all []*sql.DB
		for _, one := range sources {
			db, err := one.open()
			must(err)
			db.SetMaxIdleConns(writers)
			_, err = db.Exec("CREATE TABLE IF NOT EXISTS entry (id INTEGER PRIMARY KEY, value INTEGER)")
			must(err)
			writeFor(db, writers, 200*time.Millisecond)
			all = append(all, db)
		}
		for range rounds {
			for index, db := range all {
				result := writeFor(db, writers, time.Second)
				result.Driver = sources[index].driver
				must(answers.Encode(result))
			}
		}
		for _, db := range all {
			must(db.Close())
		}
	}
}
