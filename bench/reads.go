package bench

import (
	"context"
	"fmt"
	"slices"
)

// The titles of the rows that the headline table shows.
const (
	ofEverybody     = "Resolves of everybody"
	ofRecurring     = "Resolves of recurring people"
	ofNeverSeen     = "Resolves of never-seen people, beside recurring ones"
	ofDefaultBudget = "Resolves under the default budget"
)

// defaultBudgetPeople fit into the default budget, with a margin for the quota that a node reserves.
const defaultBudgetPeople = 15_000

// reads measures resolves beside the peer.
func (r *run) reads(ctx context.Context) error {
	all, err := r.startWithPeer(ctx, r.People)
	if err != nil {
		return err
	}
	if _, err := r.compareResolves(ctx, ofRecurring, recurring(r.People), all); err != nil {
		return err
	}
	if err := r.compareNeverSeen(ctx, all); err != nil {
		return err
	}
	secure, err := r.startFilled(ctx, withTLS, options{tls: true}, r.People)
	if err != nil {
		return err
	}
	if _, err := r.compareResolves(ctx, ofEverybody, everybody(r.People), slices.Insert(slices.Clone(all), 1, secure)); err != nil {
		return err
	}
	secure.servers[0].Kill()
	for _, batch := range []int{1, 10, 1000} {
		if _, err := r.compare(ctx, ofEverybody, resolveJobs(r.random(everybody(r.People), batch), all)); err != nil {
			return err
		}
	}
	token, err := all[0].node.cluster.createReader(ctx, "default-budget")
	if err != nil {
		return err
	}
	all[0] = all[0].withReader(ours, func(p *cloakroomProtocol) { p.token = token })
	few := min(r.People, defaultBudgetPeople)
	_, err = r.compareResolves(ctx, ofDefaultBudget, group{few, r.People / few}, all)
	return err
}

// compareNeverSeen compares resolves of people whom a node has never served with resolves of recurring
// people at all[0]. It starts a second node, which gets a new share of its people in each round. On
// one node, the deferred work for new people would be charged to the recurring ones.
func (r *run) compareNeverSeen(ctx context.Context, all []*target) error {
	t, err := r.startFilled(ctx, ours+", never seen", options{}, r.People)
	if err != nil {
		return err
	}
	defer t.servers[0].Kill()
	first := job{target: t}
	for share := range slices.Chunk(r.shuffled(everybody(r.People)), r.People/r.Rounds/page*page) {
		first.fresh = append(first.fresh, resolvePlan(t, eachOnce(share)))
	}
	jobs := append([]job{first}, resolveJobs(r.random(recurring(r.People), page), all[:1])...)
	if _, err := r.compare(ctx, ofNeverSeen, jobs, all...); err != nil {
		return err
	}
	return r.verify(ctx, t.node)
}

// large measures pages from everybody with ten times the people.
func (r *run) large(ctx context.Context) error {
	all, err := r.startWithPeer(ctx, largeFactor*r.People)
	if err != nil {
		return err
	}
	_, err = r.compareResolves(ctx, ofEverybody, everybody(largeFactor*r.People), all)
	return err
}

// against compares the resolves and imports of two builds.
func (r *run) against(ctx context.Context) error {
	builds := []build{{r.Cloakroom, r.Cloakroom}, {r.Against, r.Against}}
	var all []*target
	for _, b := range builds {
		t, err := r.startFilled(ctx, b.name, options{program: b.program}, r.People)
		if err != nil {
			return err
		}
		all = append(all, t)
	}
	if _, err := r.compareResolves(ctx, ofRecurring, recurring(r.People), all); err != nil {
		return err
	}
	if _, err := r.compareResolves(ctx, ofEverybody, everybody(r.People), all); err != nil {
		return err
	}
	if _, err := r.compare(ctx, ofEverybody, resolveJobs(r.random(everybody(r.People), 1), all)); err != nil {
		return err
	}
	r.stopServers()
	return r.compareImports(ctx, builds...)
}

// compareResolves compares random pages of a group, after each server has resolved the whole group once.
func (r *run) compareResolves(ctx context.Context, title string, g group, all []*target) ([]Row, error) {
	if err := r.resolveAll(ctx, g, all...); err != nil {
		return nil, fmt.Errorf("%s: %w", title, err)
	}
	return r.compare(ctx, title, resolveJobs(r.random(g, page), all))
}

// resolveAll resolves and checks every name of the group at each server. It then verifies that
// each node's protections are on.
func (r *run) resolveAll(ctx context.Context, g group, all ...*target) error {
	pages := eachOnce(r.shuffled(g))
	for _, t := range all {
		if _, err := r.once(ctx, t, resolvePlan(t, pages)); err != nil {
			return err
		}
		if t.node != nil {
			if err := r.verify(ctx, t.node); err != nil {
				return err
			}
		}
	}
	return nil
}

func resolveJobs(w workload, all []*target) (jobs []job) {
	for _, t := range all {
		jobs = append(jobs, job{target: t, plan: resolvePlan(t, w)})
	}
	return jobs
}
