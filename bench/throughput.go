package bench

import (
	"context"
	"fmt"
	"iter"
	"os"
	"runtime"
	"slices"
	"time"

	"cloakroom/bench/load"
	"cloakroom/bench/server"
)

// entry is a contender with the requests that it gets in one row of a table.
type entry struct {
	*contender
	plan  *load.Plan   // repeated for the length of a round
	fresh []*load.Plan // if given, each round sends one of these once instead, and plan, if any, only warms up
}

func (e entry) planOf(round int) *load.Plan {
	if e.fresh != nil {
		return e.fresh[round]
	}
	return e.plan
}

// turns yields each round's number with each contender's index. The order reverses in every round,
// so that no contender always goes first.
func turns(rounds, contenders int) iter.Seq2[int, int] {
	return func(yield func(int, int) bool) {
		for n := range rounds * contenders {
			round, i := n/contenders, n%contenders
			if round%2 == 1 {
				i = contenders - 1 - i
			}
			if !yield(round, i) {
				return
			}
		}
	}
}

// compare lets the entries take turns for all rounds, and adds a row for each. It also
// pauses the idle servers.
func (r *run) compare(ctx context.Context, title string, entries []entry, idle ...*contender) ([]Row, error) {
	rows, all := make([]Row, len(entries)), make([]*contender, len(entries))
	for i, e := range entries {
		rows[i], all[i] = Row{Title: title, Server: e.name, Batch: e.planOf(0).Items}, e.contender
	}
	runtime.GC() // collect the garbage of building the plans now, rather than during a round
	for round, i := range turns(r.Rounds, len(entries)) {
		err := r.turn(ctx, all[i], slices.Concat(all, idle), func(gen *load.Generator) error { return r.round(ctx, gen, entries[i], round, &rows[i]) })
		if err != nil {
			return nil, fmt.Errorf("%s, batch %d: %w", title, rows[i].Batch, err)
		}
	}
	for i := range rows {
		rows[i].summarise()
		r.logf("%s, %s, batch %d: %s/s, %s µs of CPU", title, rows[i].Server, rows[i].Batch, figure(rows[i].PerSecond.Median), figure(rows[i].micros()))
	}
	for i := range len(rows) - 1 {
		rows[i].Ratio = rows[i].PerSecond.Median / rows[len(rows)-1].PerSecond.Median
	}
	r.part.Rows = append(r.part.Rows, rows...)
	return rows, nil
}

// turn drives one contender while the others are paused. Clusters are never paused,
// because they would wake up to elections.
func (r *run) turn(ctx context.Context, one *contender, all []*contender, use func(*load.Generator) error) error {
	for _, c := range all {
		if len(c.servers) == 1 && !slices.Equal(c.servers, one.servers) {
			if err := c.servers[0].Pause(); err != nil {
				return fmt.Errorf("pause %s: %w", c.name, err)
			}
			defer c.servers[0].Resume()
		}
	}
	return r.drive(ctx, one, use)
}

// round measures one entry once.
func (r *run) round(ctx context.Context, gen *load.Generator, e entry, round int, row *Row) error {
	if e.plan != nil {
		warmUp, err := gen.Closed(ctx, e.plan, 0, r.WarmUp)
		if err != nil {
			return err
		}
		row.Checked += warmUp.Checked
	}
	before, err := e.usage()
	if err != nil {
		return err
	}
	var res load.Result
	if e.fresh != nil {
		res, err = gen.Once(ctx, e.planOf(round))
	} else {
		res, err = gen.Closed(ctx, e.plan, 0, r.Round)
	}
	if err != nil {
		return err
	}
	after, err := e.usage()
	if err != nil {
		return err
	}
	row.add(res, usage{after.server - before.server, after.generator - before.generator})
	return nil
}

// usage is processor time.
type usage struct {
	server, generator time.Duration
}

// usage returns the processor time that the contender's servers and the generator have used so far.
func (c *contender) usage() (u usage, err error) {
	for _, s := range c.servers {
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
	// The clock of a process ticks 100 times a second.
	row.CPUMicros = 1e6 * max(row.used.server, 10*time.Millisecond).Seconds() / float64(row.requests)
	row.ServerCores = row.used.server.Seconds() / row.elapsed.Seconds()
	row.GeneratorCores = row.used.generator.Seconds() / row.elapsed.Seconds()
}
