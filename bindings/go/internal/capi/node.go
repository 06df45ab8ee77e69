package capi

// #include "shim.h"
import "C"

import (
	"runtime"
	"runtime/cgo"
	"sync"
)

// NodeConfig is the configuration of a dqlite node in this process.
type NodeConfig struct {
	handle *C.quorate_node_config
}

// NewNodeConfig returns the configuration of the node id. Others reach it at address, and it stores its data in
// directory.
func NewNodeConfig(id uint64, address, directory string) (*NodeConfig, error) {
	var handle *C.quorate_node_config
	err := call(unbounded, nil, func(native **C.quorate_error) C.quorate_status {
		return C.quorate_node_config_new(C.uint64_t(id), stringData(address), C.size_t(len(address)),
			stringData(directory), C.size_t(len(directory)), &handle, native)
	})
	if err != nil {
		return nil, err
	}
	c := &NodeConfig{handle: handle}
	runtime.SetFinalizer(c, func(c *NodeConfig) { C.quorate_node_config_free(c.handle) })
	return c, nil
}

// Set sets an option by its name; see quorate_node_config_set in quorate.h.
func (c *NodeConfig) Set(option, value string) error {
	return call(unbounded, c, func(native **C.quorate_error) C.quorate_status {
		return C.quorate_node_config_set(c.handle, stringData(option), C.size_t(len(option)), stringData(value),
			C.size_t(len(value)), native)
	})
}

// SetDial sets the function with which the node connects to other nodes.
func (c *NodeConfig) SetDial(f DialFunc) error {
	handle := C.uintptr_t(cgo.NewHandle(f))
	return call(unbounded, c, func(native **C.quorate_error) C.quorate_status {
		return C.qg_node_config_set_dial(c.handle, handle, native)
	})
}

// RunningNode is a dqlite node in this process. It runs until it is stopped, even if it is no longer referenced. It
// is safe for concurrent use.
type RunningNode struct {
	handle *C.quorate_node
	stop   sync.Once
}

// Start starts the node. It blocks until the node accepts connections.
func (c *NodeConfig) Start() (*RunningNode, error) {
	var handle *C.quorate_node
	err := call(unbounded, c, func(native **C.quorate_error) C.quorate_status {
		return C.quorate_node_start(c.handle, &handle, native)
	})
	if err != nil {
		return nil, err
	}
	warnOfOlderSQLite()
	return &RunningNode{handle: handle}, nil
}

// Address returns the address at which clients and other nodes reach the node.
func (n *RunningNode) Address() string {
	defer runtime.KeepAlive(n)
	var length C.size_t
	address := C.quorate_node_address(n.handle, &length)
	return goString(address, length)
}

// BindAddress returns the address at which the node listens.
func (n *RunningNode) BindAddress() string {
	defer runtime.KeepAlive(n)
	var length C.size_t
	address := C.quorate_node_bind_address(n.handle, &length)
	return goString(address, length)
}

// Handover transfers the node's duties to other nodes before it is stopped.
func (n *RunningNode) Handover() error {
	return call(unbounded, n, func(native **C.quorate_error) C.quorate_status {
		return C.quorate_node_handover(n.handle, native)
	})
}

// Stop stops the node. The data is on disk when Stop returns. Further calls do nothing.
func (n *RunningNode) Stop() error {
	n.stop.Do(func() {
		runtime.SetFinalizer(n, func(n *RunningNode) { C.quorate_node_free(n.handle) })
	})
	return call(unbounded, n, func(native **C.quorate_error) C.quorate_status {
		return C.quorate_node_stop(n.handle, native)
	})
}

// GenerateNodeID returns a node id made from an address and the clock.
func GenerateNodeID(address string) (uint64, error) {
	var id C.uint64_t
	err := call(unbounded, nil, func(native **C.quorate_error) C.quorate_status {
		return C.quorate_node_generate_id(stringData(address), C.size_t(len(address)), &id, native)
	})
	return uint64(id), err
}

// ReconfigureNode forcibly replaces the cluster's members in a data directory.
func ReconfigureNode(directory string, nodes []Node) error {
	list, err := newNodes(nodes)
	if err != nil {
		return err
	}
	defer C.quorate_nodes_free(list)
	return call(unbounded, nil, func(native **C.quorate_error) C.quorate_status {
		return C.quorate_node_reconfigure(stringData(directory), C.size_t(len(directory)), list, native)
	})
}

// LastEntry returns the term and the index of the last log entry in a data directory.
func LastEntry(directory string) (term, index uint64, err error) {
	var nativeTerm, nativeIndex C.uint64_t
	err = call(unbounded, nil, func(native **C.quorate_error) C.quorate_status {
		return C.quorate_node_last_entry(stringData(directory), C.size_t(len(directory)), &nativeTerm, &nativeIndex, native)
	})
	return uint64(nativeTerm), uint64(nativeIndex), err
}
