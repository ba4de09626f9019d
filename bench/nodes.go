package bench

import (
	"context"
	"fmt"
	"slices"

	"cloakroom/bench/server"
)

// theNodes is how many nodes a cluster under measurement has.
const theNodes = 3

// nodes measures three nodes: idle, and their reads and single deposits beside one node's.
func (r *run) nodes(ctx context.Context) error {
	all, err := r.oneAndThree(ctx)
	if err != nil {
		return err
	}
	if _, err := r.resolves(ctx, "Resolves, "+thousands(r.FewerPeople)+" people", r.draws(r.FewerPeople, page, false), all); err != nil {
		return err
	}
	if err := r.idle(ctx, all[0]); err != nil {
		return err
	}
	var entries []entry
	for _, c := range all {
		entries = append(entries, r.depositing(c.with(r.Clients), 1))
	}
	_, err = r.compare(ctx, fmt.Sprintf("Single deposits, %d clients", r.Clients), entries)
	return err
}

// oneAndThree returns one of three nodes, and a single node.
func (r *run) oneAndThree(ctx context.Context) ([]*contender, error) {
	first, err := r.filled(ctx, "three nodes", options{nodes: theNodes}, r.FewerPeople)
	if err != nil {
		return nil, err
	}
	alone, err := r.filled(ctx, "one node", options{}, r.FewerPeople)
	return []*contender{first, alone}, err
}

// idle leaves a cluster alone.
func (r *run) idle(ctx context.Context, c *contender) error {
	before, err := c.usage()
	if err != nil {
		return err
	}
	rss, err := server.LowestRSS(ctx, r.Observe, c.servers...)
	if err != nil {
		return err
	}
	after, err := c.usage()
	if err != nil {
		return err
	}
	r.part.Nodes = &Nodes{IdleCores: (after.server - before.server).Seconds() / r.Observe.Seconds(), IdleRSS: slices.Max(rss)}
	return nil
}
