package cluster

import (
	"fmt"
	"time"
)

// NodeOptions are options of a node, by the library's names. The zero value is empty.
type NodeOptions struct {
	values [][2]string
}

// IsEmpty reports whether no option was set.
func (o *NodeOptions) IsEmpty() bool { return len(o.values) == 0 }

// Set sets an option by its name.
func (o *NodeOptions) Set(name string, value interface{}) {
	o.values = append(o.values, [2]string{name, fmt.Sprint(value)})
}

// Get returns the value of an option, or an empty string if it was not set.
func (o *NodeOptions) Get(name string) (value string) {
	for _, option := range o.values {
		if option[0] == name {
			value = option[1]
		}
	}
	return value
}

// SetDiskMode is go-dqlite's option of that name, which stands for storage=disk. False takes that back, and leaves a directory in the
// mode that it has.
func (o *NodeOptions) SetDiskMode(disk bool) {
	onDisk := [2]string{"storage", "disk"}
	var kept [][2]string
	for _, option := range o.values {
		if option != onDisk {
			kept = append(kept, option)
		}
	}
	if o.values = kept; disk {
		o.values = append(kept, onDisk)
	}
}

// SetNetworkLatency sets the average one-way latency to the other nodes.
func (o *NodeOptions) SetNetworkLatency(latency time.Duration) {
	if latency != 0 {
		o.Set("network_latency", latency)
	}
}

// SetSnapshotParams sets when snapshots are taken and how many log entries are kept after one. If isDynamic is true,
// fewer may be kept. Two zeros leave the choice to the library.
func (o *NodeOptions) SetSnapshotParams(threshold, trailing uint64, isDynamic bool) {
	if threshold == 0 && trailing == 0 {
		return
	}
	o.Set("snapshot_params", fmt.Sprintf("%d,%d", threshold, trailing))
	if isDynamic {
		o.Set("dynamic_trailing", true)
	}
}

// SetBlockSize sets the size of the log's blocks in bytes. 0 leaves the choice to the library.
func (o *NodeOptions) SetBlockSize(size uint) {
	if size != 0 {
		o.Set("block_size", size)
	}
}

// SetAutoRecovery sets whether damaged files may be removed at startup. The library allows it by default, and its
// older releases cannot forbid it.
func (o *NodeOptions) SetAutoRecovery(enabled bool) {
	if !enabled {
		o.Set("auto_recovery", false)
	}
}

// Apply sets the options in a configuration of the library.
func (o *NodeOptions) Apply(config interface {
	Set(option, value string) error
}) error {
	for _, option := range o.values {
		if err := config.Set(option[0], option[1]); err != nil {
			return err
		}
	}
	return nil
}
