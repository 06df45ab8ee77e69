package app

import (
	"math"
	"sort"

	"github.com/quorate/quorate/bindings/go/dqlite/client"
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
// is for programs that run nodes without one. The rules are the same.
type RolesChanges struct {
	Config RolesConfig
	// State has the metadata of each node of the cluster, or nil for a node that does not reply.
	State map[client.NodeInfo]*client.NodeMetadata
}

// Assume returns the role that the node id should take after it has started, or -1 if it should keep its own.
func (c *RolesChanges) Assume(id uint64) client.NodeRole {
	own := c.Get(id)
	switch {
	case own == nil, len(c.State) < MinVoters, own.Role != client.Spare:
		return noRole
	case len(c.online(client.Voter)) < c.Config.Voters:
		return client.Voter
	case len(c.online(client.StandBy)) < c.Config.StandBys:
		return client.StandBy
	}
	return noRole
}

// Handover returns the role of the node id, which is about to stop, and the candidates to take it over, best first. The
// role is -1 if there is none.
func (c *RolesChanges) Handover(id uint64) (client.NodeRole, []client.NodeInfo) {
	own := c.Get(id)
	if own == nil || own.Role == client.Spare {
		return noRole, nil
	}
	candidates := c.online(client.Spare)
	if own.Role == client.Voter {
		candidates = append(c.online(client.StandBy), candidates...)
	}
	return change(own.Role, c.byPreference(candidates, c.FailureDomains(without(c.online(own.Role), id))))
}

// Adjust returns the next role change that the leader should make: a role, and the candidates for it, best first.
// leader is the leader's id. The role is -1 if no change is needed.
func (c *RolesChanges) Adjust(leader uint64) (client.NodeRole, []client.NodeInfo) {
	voters, standbys, spares := c.online(client.Voter), c.online(client.StandBy), c.online(client.Spare)
	lostVoters, lostStandbys := c.offline(client.Voter), c.offline(client.StandBy)
	if len(c.State) < MinVoters {
		return change(client.Spare, without(append(voters, lostVoters...), leader))
	}
	covered := c.FailureDomains(voters)
	idle := append(append([]client.NodeInfo(nil), standbys...), spares...)

	// A domain has no voter, while another one has several. Add a voter there; the next change removes one elsewhere.
	if len(covered) < len(voters) {
		var elsewhere []client.NodeInfo
		for _, node := range idle {
			if !covered[c.State[node].FailureDomain] {
				elsewhere = append(elsewhere, node)
			}
		}
		if len(elsewhere) > 0 {
			return change(client.Voter, c.byPreference(elsewhere, covered))
		}
	}
	switch {
	case len(voters) < c.Config.Voters:
		return change(client.Voter, c.byPreference(idle, covered))
	case len(voters) > c.Config.Voters:
		return change(client.Spare, c.SortVoterCandidatesToDemote(without(voters, leader)))
	case len(lostVoters) > 0:
		return change(client.Spare, lostVoters)
	case len(standbys) < c.Config.StandBys:
		return change(client.StandBy, c.byPreference(spares, c.FailureDomains(standbys)))
	case len(standbys) > c.Config.StandBys:
		return change(client.Spare, without(standbys, leader))
	}
	return change(client.Spare, lostStandbys)
}

func change(role client.NodeRole, candidates []client.NodeInfo) (client.NodeRole, []client.NodeInfo) {
	if len(candidates) == 0 {
		return noRole, nil
	}
	return role, candidates
}

func without(nodes []client.NodeInfo, id uint64) []client.NodeInfo {
	var others []client.NodeInfo
	for _, node := range nodes {
		if node.ID != id {
			others = append(others, node)
		}
	}
	return others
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

func (c *RolesChanges) online(role client.NodeRole) []client.NodeInfo { return c.List(role, true, nil) }
func (c *RolesChanges) offline(role client.NodeRole) []client.NodeInfo {
	return c.List(role, false, nil)
}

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

func (c *RolesChanges) byPreference(nodes []client.NodeInfo, covered map[uint64]bool) []client.NodeInfo {
	c.SortCandidates(nodes, covered)
	return nodes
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
