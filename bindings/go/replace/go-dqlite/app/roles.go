package app

import (
	"github.com/canonical/go-dqlite/v3/client"
	"github.com/canonical/go-dqlite/v3/internal/adapt"
	core "github.com/quorate/quorate/bindings/go/dqlite/app"
	coreclient "github.com/quorate/quorate/bindings/go/dqlite/client"
)

// MinVoters is the minimum size of a cluster with several voters.
const MinVoters = core.MinVoters

// RolesConfig is the number of voters and stand-bys that a cluster should have.
type RolesConfig = core.RolesConfig

// RolesChanges determines which nodes of a cluster should change their roles. An App does that automatically; this type is
// for programs that run nodes without one.
type RolesChanges struct {
	Config RolesConfig
	// State has the metadata of each node of the cluster, or nil for a node that is offline.
	State map[client.NodeInfo]*client.NodeMetadata
}

func (c *RolesChanges) core() *core.RolesChanges {
	state := make(map[coreclient.NodeInfo]*client.NodeMetadata, len(c.State))
	for node, metadata := range c.State {
		state[adapt.CoreNode(node)] = metadata
	}
	return &core.RolesChanges{Config: c.Config, State: state}
}

func change(role coreclient.NodeRole, candidates []coreclient.NodeInfo) (client.NodeRole, []client.NodeInfo) {
	if candidates == nil {
		return client.NodeRole(role), nil
	}
	return client.NodeRole(role), adapt.Nodes(candidates)
}

// Assume returns the role that the node id should take after it has started, or -1 if it should keep its own.
func (c *RolesChanges) Assume(id uint64) client.NodeRole { return client.NodeRole(c.core().Assume(id)) }

// Handover returns the role of the node id, which is about to stop, and the candidates to take it over, best first. The role
// is -1 if there is none.
func (c *RolesChanges) Handover(id uint64) (client.NodeRole, []client.NodeInfo) {
	return change(c.core().Handover(id))
}

// Adjust returns the next role change that the leader should make: a role, and the candidates for it, best first. The role is
// -1 if no change is needed.
func (c *RolesChanges) Adjust(leader uint64) (client.NodeRole, []client.NodeInfo) {
	return change(c.core().Adjust(leader))
}

// Size returns the number of nodes.
func (c *RolesChanges) Size() int { return len(c.State) }

// Get returns the node with the given id, or nil if the cluster has none.
func (c *RolesChanges) Get(id uint64) *client.NodeInfo {
	found := c.core().Get(id)
	if found == nil {
		return nil
	}
	node := adapt.Node(*found)
	return &node
}

// Metadata returns the metadata of a node, or nil if it is offline or unknown.
func (c *RolesChanges) Metadata(node client.NodeInfo) *client.NodeMetadata { return c.State[node] }

// List returns the nodes that have the given role and online state. Unless domains is nil, it returns only those that are
// known to be in one of these failure domains.
func (c *RolesChanges) List(role client.NodeRole, online bool, domains map[uint64]bool) []client.NodeInfo {
	return adapt.Nodes(c.core().List(coreclient.NodeRole(role), online, domains))
}

// FailureDomains returns the failure domains of the given nodes that are online.
func (c *RolesChanges) FailureDomains(nodes []client.NodeInfo) map[uint64]bool {
	return c.core().FailureDomains(adapt.CoreNodes(nodes))
}

// AllFailureDomains returns the failure domains of all nodes that are online.
func (c *RolesChanges) AllFailureDomains() map[uint64]bool { return c.core().AllFailureDomains() }

// DomainsSubtract returns the entries of from whose keys are not in subtract.
func (c *RolesChanges) DomainsSubtract(from map[uint64]bool, subtract map[uint64]bool) map[uint64]bool {
	return new(core.RolesChanges).DomainsSubtract(from, subtract)
}

// SortCandidates sorts the candidates for a role: those outside of domains first, then those with the lowest weight.
func (c *RolesChanges) SortCandidates(candidates []client.NodeInfo, domains map[uint64]bool) {
	sorted := adapt.CoreNodes(candidates)
	c.core().SortCandidates(sorted, domains)
	copy(candidates, adapt.Nodes(sorted))
}

// SortVoterCandidatesToDemote returns a sorted copy of candidates: first those in the failure domain with the most
// candidates, then those with the greatest weight.
func (c *RolesChanges) SortVoterCandidatesToDemote(candidates []client.NodeInfo) []client.NodeInfo {
	return adapt.Nodes(c.core().SortVoterCandidatesToDemote(adapt.CoreNodes(candidates)))
}
