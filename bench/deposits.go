package bench

import (
	"context"

	"cloakroom/bench/load"
)

// depositConnections keeps what is under way at a time below what one node
// takes: 32 connections with batches of 100, fewer with larger ones.
func depositConnections(batch, most int) int {
	return max(2, min(most, 20_000/batch))
}

// deposits measures writing new people, by batch size.
func (r *run) deposits(ctx context.Context) error {
	all, err := r.pair(ctx, options{}, 0)
	if err != nil {
		return err
	}
	for _, batch := range r.DepositSizes {
		var entries []entry
		for _, c := range all {
			entries = append(entries, r.depositing(c.with(depositConnections(batch, r.Connections)), batch))
		}
		if _, err := r.compare(ctx, "Deposits of new people", entries); err != nil {
			return err
		}
	}
	return nil
}

// depositing plans deposits. A node draws new ids every time, while the peer gets the same keys again.
func (r *run) depositing(c *contender, batch int) entry {
	plan := &load.Plan{Items: batch, Frame: c.writer.frame}
	plan.Check = func(_ int, reply []byte) error { return c.writer.checkDeposit(batch, reply) }
	for i := range min(max(r.PlanIDs/batch, 1), maxRequests) {
		plan.Requests = append(plan.Requests, c.writer.deposit(nil, i*batch, batch))
	}
	return entry{contender: c, plan: plan}
}
