package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"time"
)

// httpPool keeps a connection to rqlite's leader for each writer. It does not use queued writes, which are answered before their commit.
type httpPool struct {
	client *http.Client
	url    string
}

func openRqlite(leader string, writers int) pool {
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: writers}, Timeout: 30 * time.Second}
	return httpPool{client, "http://" + leader + "/db/execute"}
}

func (p httpPool) post(options string, statements ...[]any) error {
	response, err := p.client.Post(p.url+options, "application/json", bytes.NewReader(must(json.Marshal(statements))))
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return err
	}
	var answer struct{ Results []struct{ Error string } }
	failed := json.Unmarshal(body, &answer) != nil || len(answer.Results) != len(statements)
	for _, result := range answer.Results {
		failed = failed || result.Error != ""
	}
	if failed {
		return fmt.Errorf("%s: %s", response.Status, body)
	}
	return nil
}

func (p httpPool) insert(who int) error { return p.post("", []any{insertSQL, who, payload}) }

// rqlite has no interactive transactions.
func (p httpPool) interactive(from, to int) error { return p.atOnce(from, to) }

func (p httpPool) atOnce(from, to int) error {
	return p.post("?transaction", []any{takeSQL, from}, []any{giveSQL, to})
}
