package app

import (
	"math"
	"sort"

	"github.com/quorate/quorate/bindings/go/dqlite/client"
	"github.com/quorate/quorate/bindings/go/internal/capi"
)

// MinVoters is the minimum size of a cluster with several voters: two voters are no safer than one, because the cluster
// is unavailable if either fails.
const MinVoters = 3

// noRole means that no role has to change.
const noRole client.NodeRole = -1

// RolesConfig is the number of voters and stand-bys that a cluster should have.
type RolesConfig struct {
	Voters   int
	StandBys int
}

// RolesChanges determines which nodes of a cluster should change their roles. An App does that automatically; this type
// is for programs that run nodes without one. Assume, Handover and Adjust ask the library for the rules of an App.
type RolesChanges struct {
	Config RolesConfig
	// State has the metadata of each node of the cluster, or nil for a node that does not reply.
	State map[client.NodeInfo]*client.NodeMetadata
}

// Assume returns the role that the node id should take after it has started, or -1 if it should keep its own.
func (c *RolesChanges) Assume(id uint64) client.NodeRole {
	role, _ := c.change(capi.OnStart, id)
	return role
}

// Handover returns the role of the node id, which is about to stop, and the candidates to take it over, best first. The
// role is -1 if there is none.
func (c *RolesChanges) Handover(id uint64) (client.NodeRole, []client.NodeInfo) {
	return c.change(capi.OnHandover, id)
}

// Adjust returns the next role change that the leader should make: a role, and the candidates for it, best first.
// leader is the leader's id. The role is -1 if no change is needed.
func (c *RolesChanges) Adjust(leader uint64) (client.NodeRole, []client.NodeInfo) {
	return c.change(capi.OnAdjustment, leader)
}

func (c *RolesChanges) change(occasion capi.Occasion, id uint64) (client.NodeRole, []client.NodeInfo) {
	role, candidates := capi.RoleChange(c.State, c.Config.Voters, c.Config.StandBys, occasion, id)
	if len(candidates) == 0 {
		return noRole, nil
	}
	return role, candidates
}

// Size returns the number of nodes.
func (c *RolesChanges) Size() int { return len(c.State) }

// Get returns the node with the given id, or nil if the cluster has none.
func (c *RolesChanges) Get(id uint64) *client.NodeInfo {
	for node := range c.State {
		if node.ID == id {
			return &node
		}
	}
	return nil
}

// Metadata returns the metadata of a node, or nil if it is offline or unknown.
func (c *RolesChanges) Metadata(node client.NodeInfo) *client.NodeMetadata { return c.State[node] }

// List returns the nodes that have the given role and online state, sorted by id. Unless domains is nil, it returns only
// those that are known to be in one of these failure domains.
func (c *RolesChanges) List(role client.NodeRole, online bool, domains map[uint64]bool) []client.NodeInfo {
	nodes := []client.NodeInfo{}
	for node, metadata := range c.State {
		if node.Role == role && (metadata != nil) == online && (domains == nil || c.isIn(node, domains)) {
			nodes = append(nodes, node)
		}
	}
	sort.Slice(nodes, func(i, j int) bool { return nodes[i].ID < nodes[j].ID })
	return nodes
}

func (c *RolesChanges) isIn(node client.NodeInfo, domains map[uint64]bool) bool {
	metadata := c.State[node]
	return metadata != nil && domains[metadata.FailureDomain]
}

// FailureDomains returns the failure domains of the given nodes that are online.
func (c *RolesChanges) FailureDomains(nodes []client.NodeInfo) map[uint64]bool {
	domains := make(map[uint64]bool)
	for _, node := range nodes {
		if metadata := c.State[node]; metadata != nil {
			domains[metadata.FailureDomain] = true
		}
	}
	return domains
}

// AllFailureDomains returns the failure domains of all nodes that are online.
func (c *RolesChanges) AllFailureDomains() map[uint64]bool {
	all := make([]client.NodeInfo, 0, len(c.State))
	for node := range c.State {
		all = append(all, node)
	}
	return c.FailureDomains(all)
}

// DomainsSubtract returns the entries of from whose keys are not in subtract.
func (c *RolesChanges) DomainsSubtract(from map[uint64]bool, subtract map[uint64]bool) map[uint64]bool {
	rest := make(map[uint64]bool, len(from))
	for domain, value := range from {
		rest[domain] = value
	}
	for domain := range subtract {
		delete(rest, domain)
	}
	return rest
}

// metadata returns the metadata of a node. For one that is offline, both numbers are the greatest.
func (c *RolesChanges) metadata(node client.NodeInfo) client.NodeMetadata {
	if metadata := c.State[node]; metadata != nil {
		return *metadata
	}
	return client.NodeMetadata{FailureDomain: math.MaxUint64, Weight: math.MaxUint64}
}

// SortCandidates sorts the candidates for a role: those outside of domains first, then those with the lowest weight.
func (c *RolesChanges) SortCandidates(candidates []client.NodeInfo, domains map[uint64]bool) {
	sort.SliceStable(candidates, func(i, j int) bool {
		if one, other := c.isIn(candidates[i], domains), c.isIn(candidates[j], domains); one != other {
			return other
		}
		return c.metadata(candidates[i]).Weight < c.metadata(candidates[j]).Weight
	})
}

// SortVoterCandidatesToDemote returns a sorted copy of candidates: first those in the failure domain with the most
// candidates, then those with the greatest weight.
func (c *RolesChanges) SortVoterCandidatesToDemote(candidates []client.NodeInfo) []client.NodeInfo {
	nodes := append([]client.NodeInfo{}, candidates...)
	neighbours := make(map[uint64]int)
	for _, node := range nodes {
		neighbours[c.metadata(node).FailureDomain]++
	}
	sort.SliceStable(nodes, func(i, j int) bool {
		one, other := c.metadata(nodes[i]), c.metadata(nodes[j])
		if neighbours[one.FailureDomain] != neighbours[other.FailureDomain] {
			return neighbours[one.FailureDomain] > neighbours[other.FailureDomain]
		}
		if one.FailureDomain != other.FailureDomain {
			return one.FailureDomain > other.FailureDomain
		}
		return one.Weight > other.Weight
	})
	return nodes
}
