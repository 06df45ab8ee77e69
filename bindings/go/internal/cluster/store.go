// Package cluster contains what the packages for dqlite share: node stores, and clients that administer a cluster.
package cluster

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"sync"

	"github.com/quorate/quorate/bindings/go/internal/capi"
)

// MemoryStore is a store that keeps nodes in memory.
type MemoryStore struct {
	mu      sync.RWMutex
	servers []capi.Node
}

var _ capi.NodeStore = (*MemoryStore)(nil)

// NewMemoryStore creates a store that keeps its nodes in memory.
func NewMemoryStore() *MemoryStore { return &MemoryStore{} }

// Get returns the current servers.
func (i *MemoryStore) Get(context.Context) ([]capi.Node, error) {
	i.mu.RLock()
	defer i.mu.RUnlock()
	return append([]capi.Node(nil), i.servers...), nil
}

// Set replaces the servers.
func (i *MemoryStore) Set(_ context.Context, servers []capi.Node) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.servers = append([]capi.Node(nil), servers...)
	return nil
}

// DatabaseStore stores a list of nodes in an SQL table or in a YAML file. A table has no ids: every node read from
// one has the id 1, as in go-dqlite.
type DatabaseStore struct {
	native *capi.Store
	custom *tableStore
	isYAML bool
}

var _ capi.NodeStore = (*DatabaseStore)(nil)

// OpenStore opens the SQLite database in the file filename, and creates the table of servers if it is missing. If the
// name ends in .yaml or .yml, it opens the list in that YAML file instead.
func OpenStore(filename string) (*DatabaseStore, error) {
	native, err := capi.OpenStore(filename)
	if err != nil {
		return nil, err
	}
	return &DatabaseStore{native: native, isYAML: isYAML(filename)}, nil
}

func isYAML(filename string) bool {
	return strings.HasSuffix(filename, ".yaml") || strings.HasSuffix(filename, ".yml")
}

// OpenYAMLStore opens the list in the YAML file filename.
func OpenYAMLStore(filename string) (*DatabaseStore, error) {
	if !isYAML(filename) {
		return nil, fmt.Errorf("the file name %q must end in .yaml", filename)
	}
	return OpenStore(filename)
}

// NewTableStore returns a store in a column of a table in the program's own database. Only rows for which where, an
// SQL expression, is true are read; if where is empty, all are.
func NewTableStore(db *sql.DB, schema, table, column, where string) *DatabaseStore {
	return &DatabaseStore{custom: &tableStore{db, schema, table, column, where}}
}

// Get returns the current servers.
func (d *DatabaseStore) Get(ctx context.Context) ([]capi.Node, error) {
	if d.isYAML {
		return d.native.Get()
	}
	nodes, err := d.read(ctx)
	for i := range nodes {
		nodes[i].ID = 1
	}
	return nodes, err
}

func (d *DatabaseStore) read(ctx context.Context) ([]capi.Node, error) {
	if d.custom != nil {
		return d.custom.Get(ctx)
	}
	return d.native.Get()
}

// Set replaces the servers.
func (d *DatabaseStore) Set(ctx context.Context, servers []capi.Node) error {
	if d.custom != nil {
		return d.custom.Set(ctx, servers)
	}
	return d.native.Set(servers)
}

// tableStore is a store in a column of a table.
type tableStore struct {
	db                    *sql.DB
	schema, table, column string
	where                 string
}

func quoted(name string) string {
	return `"` + strings.ReplaceAll(name, `"`, `""`) + `"`
}

func (t *tableStore) place() string { return quoted(t.schema) + "." + quoted(t.table) }

func (t *tableStore) Get(ctx context.Context) ([]capi.Node, error) {
	query := fmt.Sprintf("SELECT %s FROM %s", quoted(t.column), t.place())
	if t.where != "" {
		query += " WHERE " + t.where
	}
	rows, err := t.db.QueryContext(ctx, query)
	if err != nil {
		return nil, fmt.Errorf("reading the servers: %w", err)
	}
	defer rows.Close()
	var servers []capi.Node
	for rows.Next() {
		var server capi.Node
		if err := rows.Scan(&server.Address); err != nil {
			return nil, fmt.Errorf("reading the servers: %w", err)
		}
		servers = append(servers, server)
	}
	return servers, rows.Err()
}

func (t *tableStore) Set(ctx context.Context, servers []capi.Node) error {
	tx, err := t.db.BeginTx(ctx, nil)
	if err != nil {
		return fmt.Errorf("storing the servers: %w", err)
	}
	// Rollback does nothing after the commit.
	defer tx.Rollback() //nolint:errcheck
	if _, err := tx.ExecContext(ctx, "DELETE FROM "+t.place()); err != nil {
		return fmt.Errorf("storing the servers: %w", err)
	}
	insert := fmt.Sprintf("INSERT INTO %s (%s) VALUES (?)", t.place(), quoted(t.column))
	for _, server := range servers {
		if _, err := tx.ExecContext(ctx, insert, server.Address); err != nil {
			return fmt.Errorf("storing the servers: %w", err)
		}
	}
	return tx.Commit()
}

// hasOnlyAddresses reports whether replacing all rows loses nothing but addresses.
func (t *tableStore) hasOnlyAddresses(ctx context.Context) (bool, error) {
	if t.where != "" {
		return false, nil
	}
	rows, err := t.db.QueryContext(ctx, "SELECT * FROM "+t.place()+" LIMIT 0")
	if err != nil {
		return false, fmt.Errorf("reading the columns of the servers: %w", err)
	}
	defer rows.Close()
	columns, err := rows.Columns()
	return len(columns) == 1, err
}

// guardedStore keeps the leader's list in memory if it must not be written to the program's store.
type guardedStore struct {
	store    capi.NodeStore
	mayWrite func(context.Context) (bool, error)
	learned  MemoryStore
}

func (g *guardedStore) Get(ctx context.Context) ([]capi.Node, error) {
	// A MemoryStore never fails. Of several nodes with one address, the library keeps the first.
	learned, _ := g.learned.Get(ctx)
	stored, err := g.store.Get(ctx)
	if err != nil && len(learned) == 0 {
		return nil, err
	}
	return append(learned, stored...), nil
}

func (g *guardedStore) Set(ctx context.Context, nodes []capi.Node) error {
	mayWrite, err := g.mayWrite(ctx)
	if err != nil {
		return err
	}
	if mayWrite {
		return g.store.Set(ctx, nodes)
	}
	return g.learned.Set(ctx, nodes)
}

// ReadOnly returns a store that never writes to store, if that is a table or an implementation of the program. A store
// in memory or in a file of its own is returned as it is.
func ReadOnly(store capi.NodeStore) capi.NodeStore {
	switch own := store.(type) {
	case nil, *MemoryStore:
		return store
	case *DatabaseStore:
		if own.native != nil {
			return store
		}
	}
	return &guardedStore{store: store, mayWrite: func(context.Context) (bool, error) { return false, nil }}
}

// Native returns the library's own store if store wraps one, and otherwise a store of the library that calls store. The
// library writes to a table only if that has nothing but addresses.
func Native(store capi.NodeStore) (*capi.Store, error) {
	if own, ok := store.(*DatabaseStore); ok {
		if own.native != nil {
			return own.native, nil
		}
		store = &guardedStore{store: own, mayWrite: own.custom.hasOnlyAddresses}
	}
	if store == nil {
		return nil, capi.Errorf(capi.KindMisuse, "the server store is nil")
	}
	return capi.CustomStore(store)
}
