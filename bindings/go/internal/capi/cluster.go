package capi

// #include "shim.h"
import "C"

import (
	"context"
	"runtime"
	"sync"
	"unsafe"
)

// Cluster administers a dqlite cluster. Each call finds the leader and uses a connection of its own. A Cluster is
// safe for concurrent use.
type Cluster struct {
	handle *C.quorate_cluster

	mu sync.Mutex
	// calls is the number of calls that use the handle.
	calls  int
	closed bool
}

// NewCluster returns a client with the given configuration. It does not connect.
func NewCluster(config *Config) (*Cluster, error) {
	c := &Cluster{}
	err := call(unbounded, config, func(native **C.quorate_error) C.quorate_status {
		return C.quorate_cluster_new(config.handle, &c.handle, native)
	})
	if err != nil {
		return nil, err
	}
	runtime.SetFinalizer(c, (*Cluster).free)
	return c, nil
}

// Only returns a client that sends the requests for the leader to the node at address, and keeps its connection to it.
func (c *Cluster) Only(address string) (*Cluster, error) {
	if err := c.enter(); err != nil {
		return nil, err
	}
	defer c.leave()
	one := &Cluster{}
	err := call(unbounded, address, func(native **C.quorate_error) C.quorate_status {
		return C.quorate_cluster_only(c.handle, stringData(address), C.size_t(len(address)), &one.handle, native)
	})
	if err != nil {
		return nil, err
	}
	runtime.SetFinalizer(one, (*Cluster).free)
	return one, nil
}

func (c *Cluster) free() { C.quorate_cluster_free(c.handle) }

// Close refuses further calls. Calls in progress continue, and the client is freed after the last of them.
func (c *Cluster) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return
	}
	c.closed = true
	runtime.SetFinalizer(c, nil)
	if c.calls == 0 {
		c.free()
	}
}

func (c *Cluster) enter() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return Errorf(KindClosed, "the client was closed")
	}
	c.calls++
	return nil
}

func (c *Cluster) leave() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.calls--
	if c.closed && c.calls == 0 {
		c.free()
	}
}

func (c *Cluster) call(ctx context.Context, f func(b *bounds, native **C.quorate_error) C.quorate_status) error {
	if err := c.enter(); err != nil {
		return err
	}
	defer c.leave()
	b, err := bound(ctx)
	if err != nil {
		return err
	}
	defer b.release()
	// The dial function and the store find ctx by the thread.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	outer := C.qg_swap_current(b.handle())
	defer func() { C.qg_swap_current(outer) }()
	return call(ctx, nil, func(native **C.quorate_error) C.quorate_status {
		return f(&b, native)
	})
}

// Leader returns the address of the leader.
func (c *Cluster) Leader(ctx context.Context) (string, error) {
	var buffer *C.quorate_buffer
	err := c.call(ctx, func(b *bounds, native **C.quorate_error) C.quorate_status {
		return C.quorate_cluster_leader(c.handle, b.timeout, b.handle(), &buffer, native)
	})
	if err != nil {
		return "", err
	}
	return takeBuffer(buffer), nil
}

// Nodes returns the nodes of the cluster, as the leader lists them. If there is no leader for 3 seconds, it returns
// the list of any node that replies.
func (c *Cluster) Nodes(ctx context.Context) ([]Node, error) {
	var list *C.quorate_nodes
	err := c.call(ctx, func(b *bounds, native **C.quorate_error) C.quorate_status {
		return C.quorate_cluster_nodes(c.handle, b.timeout, b.handle(), &list, native)
	})
	if err != nil {
		return nil, err
	}
	defer C.quorate_nodes_free(list)
	return readNodes(list), nil
}

// LeaderOf returns the leader that the node at address names, or a Node of zeros if it knows none.
func (c *Cluster) LeaderOf(ctx context.Context, address string) (Node, error) {
	var id C.uint64_t
	var buffer *C.quorate_buffer
	var list *C.quorate_nodes
	defer runtime.KeepAlive(address)
	err := c.call(ctx, func(b *bounds, native **C.quorate_error) C.quorate_status {
		return C.quorate_cluster_view(c.handle, stringData(address), C.size_t(len(address)), b.timeout, b.handle(), &id,
			&buffer, &list, native)
	})
	if err != nil {
		return Node{}, err
	}
	C.quorate_nodes_free(list)
	return Node{ID: uint64(id), Address: takeBuffer(buffer)}, nil
}

// Add adds a node as a spare.
func (c *Cluster) Add(ctx context.Context, id uint64, address string) error {
	defer runtime.KeepAlive(address)
	return c.call(ctx, func(b *bounds, native **C.quorate_error) C.quorate_status {
		return C.quorate_cluster_add(c.handle, C.uint64_t(id), stringData(address), C.size_t(len(address)), b.timeout,
			b.handle(), native)
	})
}

// Assign assigns a role to a node.
func (c *Cluster) Assign(ctx context.Context, id uint64, role Role) error {
	return c.call(ctx, func(b *bounds, native **C.quorate_error) C.quorate_status {
		return C.quorate_cluster_assign(c.handle, C.uint64_t(id), C.int32_t(role), b.timeout, b.handle(), native)
	})
}

// Remove removes a node.
func (c *Cluster) Remove(ctx context.Context, id uint64) error {
	return c.call(ctx, func(b *bounds, native **C.quorate_error) C.quorate_status {
		return C.quorate_cluster_remove(c.handle, C.uint64_t(id), b.timeout, b.handle(), native)
	})
}

// Transfer transfers the leadership to the voter id, or to any voter if id is 0.
func (c *Cluster) Transfer(ctx context.Context, id uint64) error {
	return c.call(ctx, func(b *bounds, native **C.quorate_error) C.quorate_status {
		return C.quorate_cluster_transfer(c.handle, C.uint64_t(id), b.timeout, b.handle(), native)
	})
}

// Metadata is what a node reports about itself.
type Metadata struct {
	FailureDomain uint64
	Weight        uint64
}

// Describe returns what the node at address reports about itself.
func (c *Cluster) Describe(ctx context.Context, address string) (Metadata, error) {
	var domain, weight C.uint64_t
	defer runtime.KeepAlive(address)
	err := c.call(ctx, func(b *bounds, native **C.quorate_error) C.quorate_status {
		return C.quorate_cluster_describe(c.handle, stringData(address), C.size_t(len(address)), b.timeout, b.handle(),
			&domain, &weight, native)
	})
	return Metadata{FailureDomain: uint64(domain), Weight: uint64(weight)}, err
}

// SetWeight sets the weight of the node at address.
func (c *Cluster) SetWeight(ctx context.Context, address string, weight uint64) error {
	defer runtime.KeepAlive(address)
	return c.call(ctx, func(b *bounds, native **C.quorate_error) C.quorate_status {
		return C.quorate_cluster_set_weight(c.handle, stringData(address), C.size_t(len(address)), C.uint64_t(weight),
			b.timeout, b.handle(), native)
	})
}

// File is a file of a database.
type File struct {
	Name string
	Data []byte
}

// Dump returns the files of the database name, as the leader has them.
func (c *Cluster) Dump(ctx context.Context, name string) ([]File, error) {
	var dump *C.quorate_dump
	defer runtime.KeepAlive(name)
	err := c.call(ctx, func(b *bounds, native **C.quorate_error) C.quorate_status {
		return C.quorate_cluster_dump(c.handle, stringData(name), C.size_t(len(name)), b.timeout, b.handle(), &dump,
			native)
	})
	if err != nil {
		return nil, err
	}
	return takeFiles(dump)
}

// Restore writes the SQLite database in the file path to the database name, and returns the number of rows.
func (c *Cluster) Restore(ctx context.Context, path, name string) (rows uint64, err error) {
	defer runtime.KeepAlive(name)
	defer runtime.KeepAlive(path)
	var written C.uint64_t
	err = c.call(ctx, func(b *bounds, native **C.quorate_error) C.quorate_status {
		return C.quorate_cluster_restore(c.handle, stringData(path), C.size_t(len(path)), stringData(name),
			C.size_t(len(name)), b.timeout, b.handle(), &written, native)
	})
	return uint64(written), err
}

// takeFiles copies the files of a dump and frees the dump.
func takeFiles(dump *C.quorate_dump) ([]File, error) {
	defer C.quorate_dump_free(dump)
	var files []File
	for index := C.size_t(0); index < C.quorate_dump_len(dump); index++ {
		var name, data *C.char
		var nameLength, dataLength C.size_t
		err := call(unbounded, nil, func(native **C.quorate_error) C.quorate_status {
			return C.quorate_dump_get(dump, index, &name, &nameLength, &data, &dataLength, native)
		})
		if err != nil {
			return nil, err
		}
		bytes := append([]byte{}, goBytes(unsafe.Pointer(data), dataLength)...)
		files = append(files, File{Name: goString(name, nameLength), Data: bytes})
	}
	return files, nil
}
