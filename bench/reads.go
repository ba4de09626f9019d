package bench

import (
	"context"
	"fmt"
	"slices"
)

// recurring is the title of the rows that the headline table shows.
const recurring = "Resolves"

// plainReads measures resolves of each size beside the peer, and a page's latency at half load.
func (r *run) plainReads(ctx context.Context) error {
	all, err := r.pair(ctx, options{}, r.People)
	if err != nil {
		return err
	}
	if err := r.batches(ctx, r.Batches, all); err != nil {
		return err
	}
	for i, row := range r.part.rows(recurring, page) {
		if err := r.latency(ctx, all[i], all, row.RequestsPerSecond/2, r.Observe); err != nil {
			return err
		}
	}
	return nil
}

// tlsReads measures a node with TLS beside the peer without.
func (r *run) tlsReads(ctx context.Context) error {
	all, err := r.pair(ctx, options{tls: true}, r.People)
	if err != nil {
		return err
	}
	return r.batches(ctx, []int{page}, all)
}

// against compares two builds.
func (r *run) against(ctx context.Context) error {
	builds := []build{{r.Cloakroom, r.Cloakroom}, {r.Against, r.Against}}
	var all []*contender
	for _, b := range builds {
		c, err := r.filled(ctx, b.name, options{program: b.program}, r.People)
		if err != nil {
			return err
		}
		all = append(all, c)
	}
	if err := r.batches(ctx, r.Batches, all); err != nil {
		return err
	}
	r.stopServers()
	return r.importWith(ctx, builds...)
}

func (r *run) batches(ctx context.Context, sizes []int, all []*contender) error {
	for _, batch := range sizes {
		if _, err := r.resolves(ctx, recurring, r.draws(r.People, batch, false), all); err != nil {
			return err
		}
	}
	return nil
}

// resolves compares reads of people who recur. Every node has shown them once before
// the rounds, and must then prove that its protections are on.
func (r *run) resolves(ctx context.Context, title string, draws [][]uint32, all []*contender) ([]Row, error) {
	entries := resolving(draws, all)
	for _, e := range entries {
		for _, addr := range append([]string{e.dial.Addr}, e.dial.Others...) {
			one := *e.contender
			one.dial.Addr, one.dial.Others = addr, nil
			if _, err := r.once(ctx, &one, e.plan); err != nil {
				return nil, fmt.Errorf("%s: %w", title, err)
			}
		}
		if e.node != nil {
			if err := r.verify(ctx, e.node); err != nil {
				return nil, err
			}
		}
	}
	return r.compare(ctx, title, entries)
}

func resolving(draws [][]uint32, all []*contender) (entries []entry) {
	for _, c := range all {
		entries = append(entries, entry{contender: c, plan: resolvePlan(c, draws)})
	}
	return entries
}

// defaultBudgetPeople fit into the default budget, with room for what a node reserves.
const defaultBudgetPeople = 15_000

// pages measures other ways to read than the headline's. Each has a principal of its own.
func (r *run) pages(ctx context.Context) error {
	all, err := r.pair(ctx, options{}, r.People)
	if err != nil {
		return err
	}
	node, few := all[0], min(r.People, defaultBudgetPeople)
	for i, kind := range []struct {
		title, action string
		budget        []string
		draws         [][]uint32
	}{
		{"Resolves of " + thousands(few) + " people, under the default budget", "resolve", nil, r.draws(few, page, false)},
		{"Resolves with a Zipf distribution", "resolve", []string{"--budget", wideBudget}, r.draws(r.People, page, true)},
		{"`GET` of one person", "read", []string{"--budget", wideBudget}, r.draws(r.People, 1, false)},
	} {
		token, err := node.node.fleet.admitReader(ctx, fmt.Sprintf("reader-%d", i), kind.action, kind.budget...)
		if err != nil {
			return err
		}
		all[0] = node.reading(ours, func(p *cloakroomProtocol) { p.token, p.get = token, kind.action == "read" })
		if _, err := r.resolves(ctx, kind.title, kind.draws, all); err != nil {
			return err
		}
	}
	return r.newPeople(ctx, node)
}

// newPeople shows everybody once, to a principal that has read nobody yet.
func (r *run) newPeople(ctx context.Context, c *contender) error {
	pages := r.everybody(0, r.People)
	e := entry{contender: c, plan: resolvePlan(c, pages[:1])}
	for share := range slices.Chunk(pages, len(pages)/r.Rounds) {
		e.fresh = append(e.fresh, resolvePlan(c, share))
	}
	_, err := r.compare(ctx, "Resolves of people who are new to the budget and the audit log", []entry{e})
	return err
}
