package client

import (
	"context"
	"database/sql"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/canonical/go-dqlite/v3/internal/adapt"
	core "github.com/quorate/quorate/bindings/go/dqlite/client"
	"gopkg.in/yaml.v2"
)

// NodeStore holds the nodes to ask for the leader. Clients and drivers only read it.
type NodeStore = adapt.NodeStore

// InmemNodeStore is an in-memory list of nodes.
type InmemNodeStore struct {
	mu    sync.RWMutex
	nodes []NodeInfo
}

// NewInmemNodeStore creates an empty InmemNodeStore.
var NewInmemNodeStore = func() *InmemNodeStore { return &InmemNodeStore{} }

// Get returns the nodes.
func (s *InmemNodeStore) Get(context.Context) ([]NodeInfo, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return append([]NodeInfo{}, s.nodes...), nil
}

// Set replaces the nodes.
func (s *InmemNodeStore) Set(_ context.Context, nodes []NodeInfo) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.nodes = append([]NodeInfo(nil), nodes...)
	return nil
}

// YamlNodeStore is a list of nodes in a YAML file, which it reads only once.
type YamlNodeStore struct {
	path    string
	writing sync.Mutex
	known   InmemNodeStore
}

// NewYamlNodeStore reads the list in the file path. The list is empty if the file is missing.
func NewYamlNodeStore(path string) (*YamlNodeStore, error) {
	text, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	store := &YamlNodeStore{path: path}
	if err := yaml.Unmarshal(text, &store.known.nodes); err != nil {
		return nil, err
	}
	return store, nil
}

// Get returns the nodes.
func (s *YamlNodeStore) Get(ctx context.Context) ([]NodeInfo, error) { return s.known.Get(ctx) }

// Set replaces the nodes. After a crash, the file has the old list or the new one.
func (s *YamlNodeStore) Set(ctx context.Context, nodes []NodeInfo) error {
	text, err := yaml.Marshal(nodes)
	if err != nil {
		return err
	}
	s.writing.Lock()
	defer s.writing.Unlock()
	if err := replaceFile(s.path, text); err != nil {
		return err
	}
	return s.known.Set(ctx, nodes)
}

func replaceFile(path string, content []byte) (err error) {
	file, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path))
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			_ = file.Close()
			_ = os.Remove(file.Name())
		}
	}()
	if _, err := file.Write(content); err != nil {
		return err
	}
	if err := file.Sync(); err != nil {
		return err
	}
	if err := file.Close(); err != nil {
		return err
	}
	return os.Rename(file.Name(), path)
}

// DatabaseNodeStore is a list of addresses in an SQL table. Each node that is read from it is a voter with the id 1.
type DatabaseNodeStore struct {
	table NodeStore
	// isDefault reports whether the table is that of DefaultNodeStore, whose addresses are unique.
	isDefault bool
}

// DefaultNodeStore opens the store in a file: a YamlNodeStore if the name ends in .yaml, and otherwise an SQLite database, in
// which it creates the table `servers` if that is missing.
func DefaultNodeStore(filename string) (NodeStore, error) {
	if strings.HasSuffix(filename, ".yaml") {
		store, err := NewYamlNodeStore(filename)
		if err != nil {
			return nil, err
		}
		return store, nil
	}
	table, err := core.DefaultNodeStore(filename)
	if err != nil {
		return nil, err
	}
	return &DatabaseNodeStore{table: adapt.Store(table), isDefault: true}, nil
}

// NodeStoreOption configures the store of NewNodeStore.
type NodeStoreOption = core.NodeStoreOption

// WithNodeStoreWhereClause sets an SQL expression: only rows for which it is true are read.
func WithNodeStoreWhereClause(where string) NodeStoreOption {
	return core.WithNodeStoreWhereClause(where)
}

// NewNodeStore returns a store in a column of a table in your application's own database.
func NewNodeStore(db *sql.DB, schema, table, column string, options ...NodeStoreOption) *DatabaseNodeStore {
	return &DatabaseNodeStore{table: adapt.Store(core.NewNodeStore(db, schema, table, column, options...))}
}

// Get returns the nodes.
func (s *DatabaseNodeStore) Get(ctx context.Context) ([]NodeInfo, error) {
	nodes, err := s.table.Get(ctx)
	for i := range nodes {
		nodes[i].Role = Voter
	}
	return nodes, err
}

// Set replaces all rows of the table.
func (s *DatabaseNodeStore) Set(ctx context.Context, nodes []NodeInfo) error {
	// The library would drop a duplicate. go-dqlite passes on the error of SQLite.
	seen := make(map[string]bool, len(nodes))
	for _, node := range nodes {
		if s.isDefault && seen[node.Address] {
			return adapt.Wrap(errors.New("UNIQUE constraint failed: servers.address"), "failed to insert server "+node.Address)
		}
		seen[node.Address] = true
	}
	return s.table.Set(ctx, nodes)
}
