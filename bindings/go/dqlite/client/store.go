package client

import (
	"database/sql"

	"github.com/quorate/quorate/bindings/go/internal/capi"
	"github.com/quorate/quorate/bindings/go/internal/cluster"
)

// NodeStore holds the nodes among which a client looks for the leader. It must be safe for concurrent use.
type NodeStore = capi.NodeStore

// InmemNodeStore is an in-memory list of nodes.
type InmemNodeStore = cluster.MemoryStore

// NewInmemNodeStore creates a store that keeps its nodes in memory.
func NewInmemNodeStore() *InmemNodeStore { return cluster.NewMemoryStore() }

// DatabaseNodeStore is a list of nodes in an SQLite table.
type DatabaseNodeStore = cluster.DatabaseStore

// YamlNodeStore is a list of nodes in a YAML file.
type YamlNodeStore = cluster.DatabaseStore

// DefaultNodeStore opens the store in the file filename: the list in a YAML file if the name ends in .yaml or .yml,
// and otherwise an SQLite database, in which it creates the table of nodes if it is missing. The formats are those of
// go-dqlite.
func DefaultNodeStore(filename string) (NodeStore, error) {
	// A NodeStore that holds a nil *DatabaseNodeStore is not nil.
	store, err := cluster.OpenStore(filename)
	if err != nil {
		return nil, err
	}
	return store, nil
}

// NewYamlNodeStore opens the list in the YAML file path, whose name must end in .yaml or .yml.
func NewYamlNodeStore(path string) (*YamlNodeStore, error) {
	return cluster.OpenYAMLStore(path)
}

type nodeStoreOptions struct {
	where string
}

// NodeStoreOption configures the store of NewNodeStore.
type NodeStoreOption func(*nodeStoreOptions)

// WithNodeStoreWhereClause sets an SQL expression: only rows for which it is true are read. It has no effect on Set,
// which replaces all rows.
func WithNodeStoreWhereClause(where string) NodeStoreOption {
	return func(o *nodeStoreOptions) { o.where = where }
}

// NewNodeStore returns a store in a column of a table in your application's own database. The column holds addresses;
// ids and roles are not stored. Clients and driver.New only read the table; your application writes it, with Set or
// otherwise.
func NewNodeStore(db *sql.DB, schema, table, column string, options ...NodeStoreOption) *DatabaseNodeStore {
	var o nodeStoreOptions
	for _, option := range options {
		option(&o)
	}
	return cluster.NewTableStore(db, schema, table, column, o.where)
}
