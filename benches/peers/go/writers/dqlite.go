package main

import (
	"context"
	"database/sql"
	"errors"
	"log"
	"math/rand"
	"time"

	"github.com/canonical/go-dqlite/v3/client"
	"github.com/canonical/go-dqlite/v3/driver"
	_ "github.com/quorate/quorate/bindings/go/quorate"
)

const database = "test"

// sqlPool is database/sql with its defaults.
type sqlPool struct{ db *sql.DB }

func openQuorate(addresses string) pool {
	return sqlPool{must(sql.Open("quorate", "dqlite://"+addresses+"/"+database))}
}

func (p sqlPool) insert(who int) error {
	_, err := p.db.Exec(insertSQL, who, payload)
	return err
}

func (p sqlPool) interactive(from, to int) error {
	tx, err := p.db.Begin()
	if err != nil {
		return err
	}
	if _, err = tx.Exec(takeSQL, from); err == nil {
		_, err = tx.Exec(giveSQL, to)
	}
	if err != nil {
		return errors.Join(err, tx.Rollback())
	}
	return tx.Commit()
}

func (p sqlPool) atOnce(from, to int) error {
	_, err := p.db.Exec("BEGIN; "+takeSQL+"; "+giveSQL+"; COMMIT", from, to)
	return err
}

// retrying inserts in the loop that users of go-dqlite write: a limited number of attempts, with random pauses that double.
type retrying struct{ sqlPool }

const (
	attempts     = 250
	firstPause   = time.Millisecond
	longestPause = 100 * time.Millisecond
)

func openGoDqlite(addresses []string) pool {
	var nodes []client.NodeInfo
	for _, address := range addresses {
		nodes = append(nodes, client.NodeInfo{Address: address})
	}
	store := client.NewInmemNodeStore()
	if err := store.Set(context.Background(), nodes); err != nil {
		log.Fatal(err)
	}
	return retrying{sqlPool{sql.OpenDB(must(must(driver.New(store)).OpenConnector(database)))}}
}

func (p retrying) insert(who int) error {
	for attempt, pause := 1, firstPause; ; attempt, pause = attempt+1, min(2*pause, longestPause) {
		err := p.sqlPool.insert(who)
		var theirs driver.Error
		if !errors.As(err, &theirs) || theirs.Code&0xff != driver.ErrBusy || attempt == attempts {
			return err
		}
		time.Sleep(pause/2 + time.Duration(rand.Int63n(int64(pause))))
	}
}
