package bench

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"strconv"

	"cloakroom/bench/load"
)

// The titles of byPeople's rows end with the number of people.
const (
	someOf = "Resolves of recurring people among "
	allOf  = "Resolves of everybody among "
)

// byPeople measures pages as the servers hold more people. The requests first repeat a
// sample of them, and then go through everybody.
func (r *run) byPeople(ctx context.Context) error {
	curve := r.curve("Resolves of 100 ids by the number of people", "people")
	for _, size := range r.Sizes {
		all, err := r.pair(ctx, options{}, size)
		if err != nil {
			return err
		}
		at := thousands(size)
		some, err := r.resolves(ctx, someOf+at, r.draws(size, page, false), all)
		if err != nil {
			return err
		}
		for _, row := range some {
			curve.draw(at, row.Server, row)
		}
		every, err := r.compare(ctx, allOf+at, resolving(r.everybody(0, size), all))
		if err != nil {
			return err
		}
		for i, c := range all {
			rss, err := c.servers[0].RSS()
			if err != nil {
				return err
			}
			curve.draw(at, c.name+", everybody", every[i])
			curve.note(at, "CPU µs a page, "+c.name, some[i].micros())
			curve.note(at, "resident MiB, "+c.name, mib(rss))
			curve.note(at, "people stored/s, "+c.name, c.stored)
		}
		r.stopServers()
	}
	return nil
}

// byShards measures pages as one node's people are cut into more shards.
func (r *run) byShards(ctx context.Context) error {
	return r.variants(ctx, "shards", r.Shards, func(n int) options { return options{shards: n} })
}

// byFields measures pages as each person has more fields, all of which are read.
func (r *run) byFields(ctx context.Context) error {
	return r.variants(ctx, "fields", r.Fields, func(n int) (o options) {
		for i := 2; i <= n; i++ {
			o.more = append(o.more, fmt.Sprintf("field_%02d", i))
		}
		return o
	})
}

// variants draws a curve from single nodes that differ in one number, and take turns.
func (r *run) variants(ctx context.Context, axis string, points []int, vary func(int) options) error {
	people := r.FewerPeople
	var all []*contender
	for _, n := range points {
		c, err := r.filled(ctx, fmt.Sprintf("%s: %d", axis, n), vary(n), people)
		if err != nil {
			return err
		}
		all = append(all, c)
	}
	rows, err := r.resolves(ctx, recurring, r.draws(people, page, false), all)
	if err != nil {
		return err
	}
	curve := r.curve(fmt.Sprintf("Resolves of 100 ids by the number of %s, %s people", axis, thousands(people)), axis)
	for i, n := range points {
		used, err := all[i].node.memory(ctx)
		if err != nil {
			return err
		}
		at := thousands(n)
		curve.draw(at, ours, rows[i])
		curve.note(at, "CPU µs a page", rows[i].micros())
		curve.note(at, "people stored/s", all[i].stored)
		curve.note(at, "bytes of records and index a person", float64(used)/float64(people))
	}
	return nil
}

// byNodes measures pages as nodes join one cluster. All nodes get an equal share of the connections.
func (r *run) byNodes(ctx context.Context) error {
	first, err := r.filled(ctx, ours, options{}, r.FewerPeople)
	if err != nil {
		return err
	}
	f := first.node.fleet
	curve := r.curve("Resolves of 100 ids by the number of nodes, "+thousands(r.FewerPeople)+" people", "nodes on one machine")
	for _, nodes := range r.Nodes {
		if err := f.grow(ctx, nodes); err != nil {
			return err
		}
		at := thousands(nodes)
		c := first.node.contender("nodes: " + at)
		for _, n := range f.nodes[1:] {
			c.dial.Others = append(c.dial.Others, n.api)
		}
		rows, err := r.resolves(ctx, recurring, r.draws(r.FewerPeople, page, false), []*contender{c})
		if err != nil {
			return err
		}
		curve.draw(at, ours, rows[0])
		curve.note(at, "CPU µs a page, all nodes", rows[0].micros())
		if err := r.fill(ctx, r.FewerPeople, c); err != nil {
			return err
		}
		curve.note(at, "people replaced/s", c.stored)
	}
	return nil
}

// byCores measures pages with the servers pinned to one core and to two. On two, the
// peer also runs with a second thread for its sockets.
func (r *run) byCores(ctx context.Context) error {
	curve := r.curve("Resolves of 100 ids by the number of cores, "+thousands(r.FewerPeople)+" people", "cores of the server")
	for _, place := range []struct {
		name              string
		server, generator []int
	}{
		{"1, with the generator", []int{0}, []int{0}},
		{"1, to itself", []int{0}, []int{1}},
		{"2, with the generator", []int{0, 1}, []int{0, 1}},
	} {
		if slices.Max(place.generator) >= runtime.NumCPU() {
			break
		}
		all, err := r.pinned(ctx, place.server)
		if err != nil {
			return err
		}
		for _, c := range all {
			c.cores = place.generator
		}
		rows, err := r.resolves(ctx, "Resolves, cores: "+place.name, r.draws(r.FewerPeople, page, false), all)
		if err != nil {
			return err
		}
		for _, row := range rows {
			curve.draw(place.name, row.Server, row)
			curve.note(place.name, "CPU µs a page, "+row.Server, row.micros())
		}
		r.stopServers()
	}
	return nil
}

// pinned returns filled servers that have run on those cores from their start.
func (r *run) pinned(ctx context.Context, cores []int) (all []*contender, err error) {
	err = load.OnCores(cores, func() (err error) {
		if all, err = r.pair(ctx, options{}, 0); err != nil || len(cores) == 1 || r.Peer == "" {
			return err
		}
		threaded, err := r.startPeer(ctx, "--io-threads", strconv.Itoa(len(cores)))
		if err != nil {
			return err
		}
		threaded.name += ", I/O threads"
		all = append(all, threaded)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return all, r.fill(ctx, r.FewerPeople, all...)
}
