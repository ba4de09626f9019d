package bench

import (
	"context"
	"fmt"
	"iter"
	"os"
	"runtime"
	"slices"
	"time"

	"cloakroom/bench/internal/load"
	"cloakroom/bench/internal/server"
)

// job is a target with the requests that it gets in one row of a table.
type job struct {
	*target
	plan *load.Plan // repeated for the length of a round
}

// turns yields each round's number with each target's index. The order reverses in every round,
// so that no target always goes first.
func turns(rounds, targets int) iter.Seq2[int, int] {
	return func(yield func(int, int) bool) {
		for n := range rounds * targets {
			round, i := n/targets, n%targets
			if round%2 == 1 {
				i = targets - 1 - i
			}
			if !yield(round, i) {
				return
			}
		}
	}
}

// compare lets the jobs take turns for all rounds, and adds a row for each.
func (r *run) compare(ctx context.Context, title string, jobs []job) ([]Row, error) {
	rows, all := make([]Row, len(jobs)), make([]*target, len(jobs))
	for i, j := range jobs {
		rows[i], all[i] = Row{Title: title, Server: j.name, Batch: j.plan.Items}, j.target
	}
	runtime.GC() // collect the garbage of building the plans now, rather than during a round
	for _, i := range turns(r.Rounds, len(jobs)) {
		err := r.driveAlone(ctx, all[i], all, func(gen *load.Generator) error { return r.round(ctx, gen, jobs[i], &rows[i]) })
		if err != nil {
			return nil, fmt.Errorf("%s, batch %d: %w", title, rows[i].Batch, err)
		}
	}
	for i := range rows {
		rows[i].summarise()
		r.logf("%s, %s, batch %d: %s/s, %s µs of CPU", title, rows[i].Server, rows[i].Batch, figure(rows[i].PerSecond.Median), figure(rows[i].CPUMicros))
	}
	for i := range len(rows) - 1 {
		rows[i].Ratio = rows[i].PerSecond.Median / rows[len(rows)-1].PerSecond.Median
	}
	r.part.Rows = append(r.part.Rows, rows...)
	return rows, nil
}

// driveAlone drives one target while the others are paused. Clusters are never paused,
// because they would wake up to elections.
func (r *run) driveAlone(ctx context.Context, one *target, all []*target, use func(*load.Generator) error) error {
	for _, t := range all {
		if len(t.servers) == 1 && !slices.Equal(t.servers, one.servers) {
			if err := t.servers[0].Pause(); err != nil {
				return fmt.Errorf("pause %s: %w", t.name, err)
			}
			defer t.servers[0].Resume()
		}
	}
	return r.drive(ctx, one, use)
}

// round measures one job once.
func (r *run) round(ctx context.Context, gen *load.Generator, j job, row *Row) error {
	warmUp, err := gen.Closed(ctx, j.plan, 0, r.WarmUp)
	if err != nil {
		return err
	}
	row.Checked += warmUp.Checked
	before, err := j.usage()
	if err != nil {
		return err
	}
	res, err := gen.Closed(ctx, j.plan, 0, r.Round)
	if err != nil {
		return err
	}
	after, err := j.usage()
	if err != nil {
		return err
	}
	row.add(res, usage{after.server - before.server, after.generator - before.generator})
	return nil
}

// clockTick is the resolution of the processor time of a process.
const clockTick = 10 * time.Millisecond

// usage is processor time.
type usage struct {
	server, generator time.Duration
}

// usage returns the processor time that the target's servers and the generator have used so far.
func (t *target) usage() (u usage, err error) {
	for _, s := range t.servers {
		cpu, err := s.CPU()
		if err != nil {
			return u, err
		}
		u.server += cpu
	}
	u.generator, err = server.CPUOf(os.Getpid())
	return u, err
}

func (row *Row) add(res load.Result, used usage) {
	row.rates = append(row.rates, res.ItemsPerSecond())
	row.requests += res.Requests
	row.elapsed += res.Elapsed
	row.used.server += used.server
	row.used.generator += used.generator
	row.Checked += res.Checked
}

func (row *Row) summarise() {
	row.PerSecond = *spreadOf(row.rates)
	row.CPUMicros = 1e6 * max(row.used.server, clockTick).Seconds() / float64(row.requests)
	row.ServerCores = row.used.server.Seconds() / row.elapsed.Seconds()
	row.GeneratorCores = row.used.generator.Seconds() / row.elapsed.Seconds()
}
