package app_test

import (
	"reflect"
	"testing"

	"github.com/quorate/quorate/bindings/go/dqlite/app"
	"github.com/quorate/quorate/bindings/go/dqlite/client"
)

// member is a node of a cluster: its role, whether it replies, its failure domain and its weight.
type member struct {
	role   client.NodeRole
	online bool
	domain uint64
	weight uint64
}

// rolesOf returns the RolesChanges of a cluster of members, whose ids count from 1.
func rolesOf(members ...member) *app.RolesChanges {
	changes := &app.RolesChanges{
		Config: app.RolesConfig{Voters: 3, StandBys: 1},
		State:  make(map[client.NodeInfo]*client.NodeMetadata),
	}
	for i, m := range members {
		var metadata *client.NodeMetadata
		if m.online {
			metadata = &client.NodeMetadata{FailureDomain: m.domain, Weight: m.weight}
		}
		changes.State[client.NodeInfo{ID: uint64(i + 1), Role: m.role}] = metadata
	}
	return changes
}

func ids(nodes []client.NodeInfo) (ids []uint64) {
	for _, node := range nodes {
		ids = append(ids, node.ID)
	}
	return ids
}

const nobody client.NodeRole = -1

var (
	voter   = member{role: client.Voter, online: true}
	standby = member{role: client.StandBy, online: true}
	spare   = member{role: client.Spare, online: true}
)

func TestAStartingNodeTakesAMissingRole(t *testing.T) {
	for _, c := range []struct {
		members  []member
		id       uint64
		expected client.NodeRole
	}{
		{[]member{voter, spare}, 2, nobody},
		{[]member{voter, spare, spare}, 3, client.Voter},
		{[]member{voter, spare, spare}, 1, nobody},
		{[]member{voter, spare, spare}, 9, nobody},
		{[]member{voter, voter, voter, spare}, 4, client.StandBy},
		{[]member{voter, voter, voter, standby, spare}, 5, nobody},
		{[]member{{role: client.Voter}, voter, voter, spare}, 4, client.Voter},
	} {
		if role := rolesOf(c.members...).Assume(c.id); role != c.expected {
			t.Error(c, role)
		}
	}
}

func TestARoleGoesToTheBestCandidateWithALesserOne(t *testing.T) {
	changes := rolesOf(
		member{client.Voter, true, 1, 0}, member{client.Voter, true, 2, 0}, member{client.Voter, true, 3, 0},
		member{client.Spare, true, 2, 1}, member{client.StandBy, true, 3, 5}, member{client.Spare, true, 1, 9},
		member{role: client.Spare})
	for id, expected := range map[uint64][]uint64{1: {6, 4, 5}, 4: nil, 5: {4, 6}} {
		if _, nodes := changes.Handover(id); !reflect.DeepEqual(ids(nodes), expected) {
			t.Error(id, nodes)
		}
	}
	if role, nodes := rolesOf(voter, voter, voter).Handover(1); role != nobody || nodes != nil {
		t.Error(role, nodes)
	}
}

func TestTheLeaderCorrectsTheRoles(t *testing.T) {
	lostVoter, lostStandby := member{role: client.Voter}, member{role: client.StandBy}
	for what, c := range map[string]struct {
		members  []member
		role     client.NodeRole
		expected []uint64
	}{
		"alone":                     {[]member{voter}, nobody, nil},
		"two":                       {[]member{voter, voter}, client.Spare, []uint64{2}},
		"as it should be":           {[]member{voter, voter, voter, standby}, nobody, nil},
		"a voter lost":              {[]member{voter, lostVoter, voter, standby}, client.Voter, []uint64{4}},
		"a voter lost and replaced": {[]member{voter, lostVoter, voter, voter}, client.Spare, []uint64{2}},
		"too many voters": {[]member{voter, {client.Voter, true, 0, 1}, {client.Voter, true, 0, 7}, voter}, client.Spare,
			[]uint64{3, 2, 4}},
		"a voter beside the leader": {[]member{voter, voter, {client.Voter, true, 1, 0}, {client.Voter, true, 2, 0}}, client.Spare,
			[]uint64{2, 4, 3}},
		"no nodes":           {nil, nobody, nil},
		"an unknown role":    {[]member{voter, voter, {role: 7}}, nobody, nil},
		"no stand-by":        {[]member{voter, voter, voter, {client.Spare, true, 0, 2}, spare}, client.StandBy, []uint64{5, 4}},
		"a stand-by lost":    {[]member{voter, voter, voter, standby, lostStandby}, client.Spare, []uint64{5}},
		"too many stand-bys": {[]member{voter, voter, voter, standby, standby}, client.Spare, []uint64{4, 5}},
		"a domain without a voter": {[]member{voter, voter, voter, standby, {client.Spare, true, 1, 9}}, client.Voter,
			[]uint64{5}},
	} {
		role, nodes := rolesOf(c.members...).Adjust(1)
		if role != c.role || !reflect.DeepEqual(ids(nodes), c.expected) {
			t.Error(what, role, nodes)
		}
	}
}
