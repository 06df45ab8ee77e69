package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/quorate/quorate/bindings/go/picodata"
)

// load is a line of standard input; benches/peers/callers.py says what it means.
type load struct {
	URL, SQL, Slow              string
	Callers, Connections, Turns int
	Seconds                     float64
}

// statement runs a text with an id. It reads the row of a query.
type statement func(sql string, id int64) error

// measureLoads answers each load with a line that has the turns of all drivers.
func measureLoads() {
	loads, answers := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for loads.More() {
		var l load
		must(loads.Decode(&l))
		must(answers.Encode(l.measure()))
	}
}

func (l load) measure() (turns []map[string]any) {
	ctx, url := context.Background(), fmt.Sprintf("%s&pool_max_conns=%d", l.URL, l.Connections)
	reads := strings.HasPrefix(l.SQL, "SELECT")
	scan := func(row interface{ Scan(...any) error }, id int64) error {
		var found int64
		var price float64
		var name string
		if err := row.Scan(&found, &price, &name); err != nil || found == id {
			return err
		}
		return fmt.Errorf("the row %d was found for %d", found, id)
	}
	peer, err := pgxpool.New(ctx, url)
	must(err)
	defer peer.Close()
	names := []string{"pgxpool " + version("github.com/jackc/pgx/v5"), "off", "on"}
	drivers := []statement{func(sql string, id int64) error {
		if reads {
			return scan(peer.QueryRow(ctx, sql, id), id)
		}
		_, err := peer.Exec(ctx, sql, id)
		return err
	}}
	for _, mode := range names[1:] {
		pool, err := picodata.New(ctx, url+"&multiplexing="+mode)
		must(err)
		defer pool.Close()
		drivers = append(drivers, func(sql string, id int64) error {
			if reads {
				return scan(pool.QueryRow(ctx, sql, id), id)
			}
			_, err := pool.Exec(ctx, sql, id)
			return err
		})
	}
	for round := 0; round <= l.Turns; round++ {
		for turn := range drivers {
			i := (round + turn) % len(drivers)
			// The first round opens the connections.
			if figures := l.turn(drivers[i]); round > 0 {
				figures["driver"] = names[i]
				turns = append(turns, figures)
			}
		}
	}
	return turns
}

func (l load) turn(run statement) map[string]any {
	runtime.GC()
	times := make([][]time.Duration, l.Callers)
	var group sync.WaitGroup
	begun, used := time.Now(), processTime()
	for caller := range times {
		group.Go(func() {
			var own []time.Duration
			for number, last := 0, time.Since(begun); last.Seconds() < l.Seconds; number++ {
				id, sql := id(caller, number), l.SQL
				isSlow := l.Slow != "" && id%100 == 0
				if isSlow {
					sql = l.Slow
				}
				must(run(sql, id))
				now := time.Since(begun)
				if !isSlow {
					own = append(own, now-last)
				}
				last = now
			}
			times[caller] = own
		})
	}
	group.Wait()
	wall, cpu, all := time.Since(begun), processTime()-used, slices.Concat(times...)
	slices.Sort(all)
	return map[string]any{"calls": len(all), "wall_ns": wall, "cpu_ns": cpu, "p99_ns": all[len(all)*99/100]}
}
