package capi

// #include "shim.h"
import "C"

import (
	"cmp"
	"slices"
	"unsafe"
)

// Occasion is why a node asks for a change of roles.
type Occasion int32

// The occasions; see quorate_occasion in private.h.
const (
	OnStart      Occasion = C.QUORATE_OCCASION_START
	OnHandover   Occasion = C.QUORATE_OCCASION_HANDOVER
	OnAdjustment Occasion = C.QUORATE_OCCASION_ADJUSTMENT
)

// RoleChange returns the role that an app would assign next, and the candidates for it, best first and then by id. state has
// nil for a node that is offline. There are no candidates if nothing should change, or if a node has an unknown role.
func RoleChange(state map[Node]*Metadata, voters, standbys int, occasion Occasion, id uint64) (Role, []Node) {
	nodes := make(map[C.uint64_t]Node, len(state))
	members := make([]C.quorate_member, 0, len(state))
	for node, metadata := range state {
		member := C.quorate_member{id: C.uint64_t(node.ID), role: C.int32_t(node.Role), is_online: metadata != nil}
		if metadata != nil {
			member.failure_domain, member.weight = C.uint64_t(metadata.FailureDomain), C.uint64_t(metadata.Weight)
		}
		nodes[member.id], members = node, append(members, member)
	}
	slices.SortFunc(members, func(a, b C.quorate_member) int { return cmp.Compare(a.id, b.id) })
	ids := make([]C.uint64_t, len(members))
	var role C.quorate_node_role
	var count C.size_t
	C.quorate_roles_change(unsafe.SliceData(members), C.size_t(len(members)), C.size_t(max(voters, 0)), C.size_t(max(standbys, 0)),
		C.int32_t(occasion), C.uint64_t(id), unsafe.SliceData(ids), &role, &count, nil)
	var candidates []Node
	for _, one := range ids[:count] {
		candidates = append(candidates, nodes[one])
	}
	return Role(role), candidates
}
