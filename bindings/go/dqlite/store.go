package dqlite

import (
	"database/sql"

	"github.com/quorate/quorate/bindings/go/internal/capi"
	"github.com/quorate/quorate/bindings/go/internal/cluster"
)

// ServerStore holds the addresses of the servers among which the driver looks for the leader. The driver updates it
// with the servers of the cluster, as the leader lists them.
//
// A ServerStore must be safe for concurrent use, and must not use a database opened with this driver. The context that
// it receives has no deadline.
type ServerStore = capi.NodeStore

// InmemServerStore is an in-memory list of servers.
type InmemServerStore = cluster.MemoryStore

// NewInmemServerStore creates a store that keeps its servers in memory.
func NewInmemServerStore() *InmemServerStore { return cluster.NewMemoryStore() }

// DatabaseServerStore is a persistent list of servers: an SQLite table or a YAML file.
type DatabaseServerStore = cluster.DatabaseStore

// DefaultServerStore opens the SQLite database in the file filename, and creates the table of servers if it is
// missing. Other programs may use the file at the same time, including those that use go-dqlite.
func DefaultServerStore(filename string) (*DatabaseServerStore, error) {
	return cluster.OpenStore(filename)
}

// NewYamlServerStore opens the list in the YAML file filename, which has the format of go-dqlite.
func NewYamlServerStore(filename string) (*DatabaseServerStore, error) {
	return cluster.OpenYAMLStore(filename)
}

// NewServerStore returns a store in a column of a table in your application's own database. The column holds addresses;
// ids and roles are not stored. A driver updates the table only if it has no other column.
func NewServerStore(db *sql.DB, schema, table, column string) *DatabaseServerStore {
	return cluster.NewTableStore(db, schema, table, column, "")
}
