package bench

import (
	"context"
	"fmt"
	"runtime"
	"time"

	"cloakroom/bench/load"
)

// tail measures a node's latency at half load for so long that it renews its budget.
// The peer and a node with TLS then get the same load.
func (r *run) tail(ctx context.Context) error {
	all, err := r.pair(ctx, options{}, r.People)
	if err != nil {
		return err
	}
	draws := r.draws(r.People, page, false)
	rows, err := r.resolves(ctx, recurring, draws, all[:1])
	if err != nil {
		return err
	}
	r.part.Rows = nil // the scenario "http" reports this rate
	rate := rows[0].RequestsPerSecond / 2
	for i, d := range []time.Duration{r.Tail, r.Observe}[:len(all)] {
		if err := r.latency(ctx, all[i], all, rate, d); err != nil {
			return err
		}
	}
	r.stopServers()
	secure, err := r.filled(ctx, ours+" with TLS", options{tls: true}, r.People)
	if err != nil {
		return err
	}
	return r.latency(ctx, secure, nil, rate, r.Observe)
}

// latency sends so many pages a second for d, whether or not the server keeps up.
func (r *run) latency(ctx context.Context, c *contender, all []*contender, rate float64, d time.Duration) error {
	plan := resolvePlan(c, r.draws(r.People, page, false))
	runtime.GC() // the generator's own collection would count as the server's latency
	return r.turn(ctx, c, all, func(gen *load.Generator) error {
		// This uses every connection. Half load may leave one silent until the node closes it.
		if _, err := gen.Once(ctx, plan); err != nil {
			return err
		}
		before := c.serverLatency(ctx)
		res, err := gen.Open(ctx, plan, r.WarmUp, d, max(rate, 2/d.Seconds()))
		if err != nil {
			return fmt.Errorf("latency: %w", err)
		}
		l := Latency{Server: fmt.Sprintf("%s, %g s", c.name, d.Seconds()), Batch: page, RequestsPerSecond: rate, Requests: res.Requests,
			ServerP99: c.serverLatency(ctx).quantileSince(before, 0.99)}
		l.fill(res.Latency)
		r.part.Latencies = append(r.part.Latencies, l)
		r.logf("%s at %.0f/s: p50 %.0f µs, p99 %.0f µs, max %.0f µs", c.name, rate, l.P50, l.P99, l.Max)
		return nil
	})
}
