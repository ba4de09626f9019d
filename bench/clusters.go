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
			entries = append(entries, depositing(c.with(size.clients), size.batch))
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

// depositing plans deposits of new people, whose ids the node generates.
func depositing(c *contender, batch int) entry {
	plan := &load.Plan{Items: batch, Frame: c.writer.frame}
	plan.Check = func(_ int, reply []byte) error { return c.writer.checkDeposit(batch, reply) }
	for i := range 1000 {
		plan.Requests = append(plan.Requests, c.writer.deposit(nil, i*batch, batch))
	}
	return entry{contender: c, plan: plan}
}
