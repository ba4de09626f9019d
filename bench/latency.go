package bench

import (
	"context"
	"fmt"
	"time"

	"cloakroom/bench/load"
)

// latency sends pages at half of the rate that the node can take, first of recurring
// people and then of everybody. The peer then gets the same pages from everybody, for a
// quarter of the time: it has no periodic work to wait for.
func (r *run) latency(ctx context.Context) error {
	all, err := r.startWithPeer(ctx, r.People)
	if err != nil {
		return err
	}
	for _, kind := range []struct {
		title   string
		people  group
		servers []*target
	}{{ofRecurring, recurring(r.People), all[:1]}, {ofEverybody, everybody(r.People), all}} {
		rows, err := r.compareResolves(ctx, kind.title, kind.people, all[:1])
		if err != nil {
			return err
		}
		for _, t := range kind.servers {
			l := Latency{Title: kind.title, Server: t.name, Seconds: r.Tail.Seconds(), RequestsPerSecond: rows[0].PerSecond.Median / page / 2}
			if t.node == nil {
				l.Seconds /= 4
			}
			if err := r.openLoop(ctx, t, all, resolvePlan(t, r.random(kind.people, page)), l); err != nil {
				return err
			}
		}
	}
	r.part.Rows = nil // the scenario "reads" reports these rates
	return nil
}

// openLoop sends requests at the rate of l, whether or not the server keeps up, and adds l to the report.
func (r *run) openLoop(ctx context.Context, t *target, all []*target, plan *load.Plan, l Latency) error {
	return r.driveAlone(ctx, t, all, func(gen *load.Generator) error {
		// This uses every connection. Half load may leave one silent until the node closes it.
		if _, err := gen.Closed(ctx, plan, 0, r.WarmUp); err != nil {
			return err
		}
		res, err := gen.Open(ctx, plan, r.WarmUp, time.Duration(l.Seconds*float64(time.Second)), max(l.RequestsPerSecond, 2/l.Seconds))
		if err != nil {
			return fmt.Errorf("latency: %w", err)
		}
		l.fill(res.Latency)
		r.part.Latencies = append(r.part.Latencies, l)
		r.logf("%s, %s at %.0f/s: p50 %.2f ms, p99 %.2f ms, max %.2f ms", l.Title, t.name, l.RequestsPerSecond, l.P50, l.P99, l.Max)
		return nil
	})
}
