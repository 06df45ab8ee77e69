package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sort"

	"calls/roles"

	"github.com/canonical/go-dqlite/v3/client"
)

func stores() {
	nodes := []client.NodeInfo{{ID: 1 << 63, Address: "a:1", Role: client.Spare}, {Address: "1"}, {ID: 2, Address: "@b", Role: 1}}
	set := func(name, file string, nodes []client.NodeInfo) {
		path := filepath.Join(directory, file)
		call(name, func(ctx context.Context) (interface{}, error) {
			if err := must(client.DefaultNodeStore(path)).Set(ctx, nodes); err != nil {
				return nil, err
			}
			return must(client.DefaultNodeStore(path)).Get(ctx)
		})
	}
	for _, file := range []string{"nodes.yaml", "nodes.db"} {
		set("store "+file, file, nodes)
		set("duplicate in "+file, file, append(nodes[:3:3], nodes[0]))
	}
	set("empty list", "nodes.yaml", nil)
	set("an empty list for an SQLite store", "nodes.db", nil)
	call("file of a store", func(ctx context.Context) (interface{}, error) {
		path := filepath.Join(directory, "any name")
		must(0, must(client.NewYamlNodeStore(path)).Set(ctx, nodes))
		return fmt.Sprint(string(must(os.ReadFile(path))), must(os.Stat(path)).Mode()), nil
	})
	call("names", func(context.Context) (interface{}, error) {
		return fmt.Sprint(client.Voter, client.StandBy, client.Spare, client.NodeRole(-1), client.LogNone, client.LogError), nil
	})
}

func clients() {
	ctx := context.Background()
	try("client of nobody", func(ctx context.Context) error { _, err := client.New(ctx, nobody); return err })
	callWithin("no leader to find", short, func(ctx context.Context) (interface{}, error) {
		return client.FindLeader(ctx, storeOf(nobody, second))
	})
	var dialled []string
	noting := client.WithDialFunc(func(ctx context.Context, address string) (net.Conn, error) {
		dialled = append(dialled, address)
		return client.DefaultDialFunc(ctx, address)
	})
	store := storeOf(second, first)
	leader, outsider := must(client.FindLeader(ctx, store)), must(client.New(ctx, second, noting))
	defer leader.Close()
	defer outsider.Close()
	ask := func(name string, node *client.Client) {
		call("leader of "+name, func(ctx context.Context) (interface{}, error) { return node.Leader(ctx) })
		call("nodes of "+name, func(ctx context.Context) (interface{}, error) { return node.Cluster(ctx) })
		try("weight of "+name, func(ctx context.Context) error { return node.Weight(ctx, random.Uint64()) })
		call("metadata of "+name, func(ctx context.Context) (interface{}, error) { return node.Describe(ctx) })
	}
	ask("the leader", leader)
	ask("an outsider", outsider)
	try("change by an outsider", func(ctx context.Context) error { return outsider.Remove(ctx, 1) })
	call("connections of a client", func(context.Context) (interface{}, error) { return dialled, nil })
	call("the connections of FindLeader", func(ctx context.Context) (interface{}, error) {
		dialled = nil
		found := must(client.FindLeader(ctx, storeOf(first), noting))
		defer found.Close()
		_, err := found.Cluster(ctx)
		return len(dialled), err
	})
	call("dump", func(ctx context.Context) (interface{}, error) {
		files, err := leader.Dump(ctx, "transactions")
		var names []string
		for _, file := range files {
			names = append(names, file.Name)
		}
		return names, err
	})
	for step := 0; step < 20; step++ {
		id := uint64(5 + random.Intn(3))
		node := client.NodeInfo{ID: id, Address: fmt.Sprint("@nobody-", random.Intn(3)), Role: client.Spare}
		change := pick(
			func(ctx context.Context) error { return leader.Add(ctx, node) },
			func(ctx context.Context) error { return leader.Add(ctx, node) },
			func(ctx context.Context) error { return leader.Assign(ctx, id, client.Spare) },
			func(ctx context.Context) error { return leader.Remove(ctx, id) },
		)
		try(fmt.Sprint("random change ", step), change)
	}
	try("transfer to nobody", func(ctx context.Context) error { return leader.Transfer(ctx, 99) })
	try("add a voter", func(ctx context.Context) error { return leader.Add(ctx, client.NodeInfo{ID: 2, Address: second}) })
	ask("the leader of two", leader)
	db := openAt(store, "transactions")
	defer db.Close()
	must(0, db.Ping())
	call("store after its use", func(ctx context.Context) (interface{}, error) { return store.Get(ctx) })
}

// randomRoles asks for the changes of random clusters. go-dqlite orders equal candidates at random, so all weights differ.
func randomRoles() {
	byID := func(nodes []client.NodeInfo) []client.NodeInfo {
		sort.Slice(nodes, func(i, j int) bool { return nodes[i].ID < nodes[j].ID })
		return nodes
	}
	for step := 0; step < 500; step++ {
		c := roles.RolesChanges{
			Config: roles.RolesConfig{Voters: pick(3, 5), StandBys: random.Intn(4)},
			State:  map[client.NodeInfo]*client.NodeMetadata{{ID: 1}: {FailureDomain: uint64(random.Intn(3)), Weight: 99}},
		}
		for i, weight := range random.Perm(random.Intn(9)) {
			metadata := &client.NodeMetadata{FailureDomain: uint64(random.Intn(3)), Weight: uint64(weight)}
			c.State[client.NodeInfo{ID: uint64(i + 2), Role: client.NodeRole(random.Intn(3))}] = pick(metadata, metadata, metadata, nil)
		}
		id, role, domains := uint64(1+random.Intn(9)), client.NodeRole(random.Intn(3)), map[uint64]bool{uint64(random.Intn(3)): true}
		call(fmt.Sprint("random roles ", step), func(context.Context) (interface{}, error) {
			adjusted, candidates := c.Adjust(1)
			if adjusted == client.Spare {
				byID(candidates)
			}
			handed, heirs := c.Handover(id)
			online, offline := c.List(role, true, nil), byID(c.List(role, false, nil))
			c.SortCandidates(online, domains)
			near := c.List(role, true, domains)
			return []interface{}{adjusted, candidates, handed, heirs, c.Assume(id), c.Size(), fmt.Sprint(c.Get(id)), online, offline,
				c.SortVoterCandidatesToDemote(near), c.FailureDomains(append(offline, near...)),
				c.DomainsSubtract(c.AllFailureDomains(), domains)}, nil
		})
	}
}
