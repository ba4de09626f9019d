package bench

import (
	"context"
	"fmt"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"cloakroom/bench/load"
)

// latency sends pages as users do, at half of the rate that the node can take. The node and the peer take turns.
func (r *run) latency(ctx context.Context) error {
	people := everybody(budgetPeople(r.People))
	all, err := r.startBoth(ctx, asUsersRun, people.size)
	if err != nil {
		return err
	}
	rows, err := r.compareResolves(ctx, ofEverybody, people, all)
	if err != nil {
		return err
	}
	r.part.Rows = nil // the scenario "reads" reports these rates
	rounds := max(int(r.Tail/r.Round), 1)
	length := r.Tail / time.Duration(rounds)
	jobs, sums := resolveJobs(r.random(people, page), all), make([]*hdrhistogram.Histogram, len(all))
	l := Latency{Title: ofEverybody, Seconds: length.Seconds(), RequestsPerSecond: rows[0].rate() / page / 2}
	for round, i := range turns(rounds, len(all)) {
		one, err := r.openLoop(ctx, all[i], all, jobs[i].plan, l)
		if err != nil {
			return err
		}
		if round > 0 {
			one.Merge(sums[i])
		}
		sums[i] = one
	}
	for i, t := range all {
		l.Server, l.Seconds = t.name, r.Tail.Seconds()
		l.fill(sums[i])
		r.part.Latencies = append(r.part.Latencies, l)
	}
	return nil
}

// openLoop sends requests for the time and at the rate of l, whether or not the server keeps up. It returns their latencies.
func (r *run) openLoop(ctx context.Context, t *target, all []*target, plan *load.Plan, l Latency) (times *hdrhistogram.Histogram, err error) {
	err = r.driveAlone(ctx, t, all, func(gen *load.Generator) error {
		// This uses every connection. Half load may leave one silent until the node closes it. It also lets a node
		// that was paused renew the budget for the people who expired meanwhile.
		if _, err := gen.Closed(ctx, plan, 0, 5*r.WarmUp); err != nil {
			return err
		}
		res, err := gen.Open(ctx, plan, r.WarmUp, time.Duration(l.Seconds*float64(time.Second)), max(l.RequestsPerSecond, 2/l.Seconds))
		if err != nil {
			return fmt.Errorf("latency: %w", err)
		}
		times = res.Latency
		l.fill(times)
		r.logf("%s, %s at %.0f/s: p50 %.2f ms, p99 %.2f ms, max %.2f ms", l.Title, t.name, l.RequestsPerSecond, l.P50, l.P99, l.Max)
		return nil
	})
	return times, err
}
