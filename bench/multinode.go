package bench

import (
	"context"
	"fmt"

	"cloakroom/bench/load"
)

// defaultNodes is the usual size of a cluster, in which each node holds every shard.
const defaultNodes = 3

// five measures pages at one of five nodes, which asks the others for the shards that it lacks.
func (r *run) five(ctx context.Context) error {
	all, err := r.startWithSingleNode(ctx, "one of five nodes", 5, r.People)
	if err != nil {
		return err
	}
	_, err = r.compareResolves(ctx, ofEverybody, everybody(r.People), all)
	return err
}

// three measures resolves and deposits at one of three nodes.
func (r *run) three(ctx context.Context) error {
	all, err := r.startWithSingleNode(ctx, "one of three nodes", defaultNodes, r.FewerPeople)
	if err != nil {
		return err
	}
	confirmed := all[0].withReader("the same, `linearizable`", func(p *cloakroomProtocol) { p.extra += "Cloakroom-Consistency: linearizable\r\n" })
	title := "Resolves of " + thousands(r.FewerPeople) + " people"
	if _, err := r.compareResolves(ctx, title, everybody(r.FewerPeople), []*target{all[0], confirmed, all[1]}); err != nil {
		return err
	}
	for _, size := range []struct{ batch, clients int }{{1, r.Clients}, {page, r.Connections}} {
		var jobs []job
		for _, t := range all {
			jobs = append(jobs, job{target: t.withConnections(size.clients), plan: depositPlan(t.writer, 0, 1000, size.batch)})
		}
		if _, err := r.compare(ctx, fmt.Sprintf("Deposits by %d clients", size.clients), jobs); err != nil {
			return err
		}
	}
	return nil
}

// startWithSingleNode returns the first node of a cluster, and a single node with the same people.
func (r *run) startWithSingleNode(ctx context.Context, name string, nodes, people int) ([]*target, error) {
	first, err := r.startFilled(ctx, name, options{nodes: nodes}, people)
	if err != nil {
		return nil, err
	}
	alone, err := r.startFilled(ctx, "a single node", options{}, people)
	return []*target{first, alone}, err
}

// depositPlan plans requests that each deposit a batch of new people, beginning with the values of
// person from. The node generates their ids.
func depositPlan(p protocol, from, requests, batch int) *load.Plan {
	plan := &load.Plan{Items: batch, Frame: p.frame, Check: func(_ int, reply []byte) error { return p.checkDeposit(batch, reply) }}
	for i := range requests {
		plan.Requests = append(plan.Requests, p.deposit(nil, from+i*batch, batch))
	}
	return plan
}
