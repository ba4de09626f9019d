package bench

import (
	"context"
	"fmt"

	"cloakroom/bench/load"
)

// usualNodes is the usual size of a cluster, in which each node holds every shard.
const usualNodes = 3

// five measures pages at one of five nodes, which asks the others for the shards that it lacks.
func (r *run) five(ctx context.Context) error {
	all, err := r.besideOne(ctx, "one of five nodes", 5, r.People)
	if err != nil {
		return err
	}
	_, err = r.resolves(ctx, ofEverybody, everybody(r.People), all)
	return err
}

// three measures resolves and deposits at one of three nodes.
func (r *run) three(ctx context.Context) error {
	all, err := r.besideOne(ctx, "one of three nodes", usualNodes, r.FewerPeople)
	if err != nil {
		return err
	}
	confirmed := all[0].reading("the same, `linearizable`", func(p *cloakroomProtocol) { p.extra += "Cloakroom-Consistency: linearizable\r\n" })
	title := "Resolves of " + thousands(r.FewerPeople) + " people"
	if _, err := r.resolves(ctx, title, everybody(r.FewerPeople), []*contender{all[0], confirmed, all[1]}); err != nil {
		return err
	}
	for _, size := range []struct{ batch, clients int }{{1, r.Clients}, {page, r.Connections}} {
		var entries []entry
		for _, c := range all {
			entries = append(entries, entry{contender: c.with(size.clients), plan: depositPlan(c.writer, 0, 1000, size.batch)})
		}
		if _, err := r.compare(ctx, fmt.Sprintf("Deposits by %d clients", size.clients), entries); err != nil {
			return err
		}
	}
	return nil
}

// besideOne returns the first node of a cluster, and a single node with the same people.
func (r *run) besideOne(ctx context.Context, name string, nodes, people int) ([]*contender, error) {
	first, err := r.filled(ctx, name, options{nodes: nodes}, people)
	if err != nil {
		return nil, err
	}
	alone, err := r.filled(ctx, "a single node", options{}, people)
	return []*contender{first, alone}, err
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
