package bench

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strconv"
	"time"

	"cloakroom/bench/internal/load"
	"cloakroom/client"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/wait"
)

// Busy holds the latency of pages during one kind of work, and at the same node without it.
type Busy struct {
	Work     string  `json:"work"`
	PageRate float64 `json:"pages_per_second"`
	Seconds  Spread  `json:"seconds"`                 // for doing the work once
	Alone    *Spread `json:"seconds_alone,omitempty"` // the same without pages
	P99      Spread  `json:"p99_ms"`
	QuietP99 Spread  `json:"quiet_p99_ms"`
}

// work is something that a node does beside its reads.
type work struct {
	name      string
	do        func() error
	timeAlone bool // also measure how long it takes without pages
}

// busy sends pages at a quarter of the rate that a node can take, in turns with and without other work.
func (r *run) busy(ctx context.Context) error {
	people := everybody(budgetPeople(r.People))
	t, err := r.startFilled(ctx, ours, options{budget: asUsersRun.budget}, people.size)
	if err != nil {
		return err
	}
	if err := r.resolveAll(ctx, people, t); err != nil {
		return err
	}
	works, err := r.prepareWork(ctx, t.node)
	if err != nil {
		return err
	}
	plan := resolvePlan(t, r.random(people, page))
	for _, w := range works {
		if err := r.settle(ctx); err != nil {
			return err
		}
		capacity, err := r.capacity(ctx, job{t, plan}, nil)
		if err != nil {
			return err
		}
		if err := r.compareBusy(ctx, t, plan, loadShare*capacity, w); err != nil {
			return fmt.Errorf("%s: %w", w.name, err)
		}
	}
	return nil
}

// prepareWork returns the kinds of work, each of which runs in its own process.
// A rotation is the first, because it would wait for a backup under the new key once there is one under the old.
// The import is the last, because it adds people.
func (r *run) prepareWork(ctx context.Context, n *node) ([]work, error) {
	admin, adminErr := n.client(ctx, "admin", "--action", "schema-read,schema-write")
	_, searcherErr := n.cluster.createPrincipal(ctx, "searcher",
		"--action", "search", "--purpose", "display", "--field", "display_name", "--budget", maxBudget)
	nightly, nightlyErr := n.cluster.createReader(ctx, "nightly", "--budget", maxBudget)
	file, rows := n.cluster.path("people.csv"), r.FewerPeople/5
	if err := errors.Join(adminErr, searcherErr, nightlyErr, writeCSV(file, r.population, "key", importKey, importColumns, rows)); err != nil {
		return nil, err
	}
	_, err := r.buildIndex(ctx, n, admin, "display_name", func(f *client.SchemaField) { f.Search = "partial" })
	return []work{
		{name: "`keys rotate`", do: func() error { return r.rotate(ctx, n) }},
		{name: "`backup save`", do: func() error {
			_, err := n.saveBackup(ctx)
			return err
		}},
		{name: "the first 100 of everybody by name", do: func() error {
			_, err := n.cluster.cli(ctx, "search", "display_name", "--order", "ascending", "--limit", strconv.Itoa(sortedHits),
				"--purpose", "display", "--addr", "http://"+n.api, "--token-file", n.cluster.path("searcher.token"))
			return err
		}},
		r.bulkResolves(ctx, n, nightly, 1000),
		r.bulkResolves(ctx, n, nightly, 400),
		{name: "`import` of " + thousands(rows) + " people", do: func() error {
			dir, err := os.MkdirTemp(n.cluster.dir, "") // the same map would continue the last import
			if err == nil {
				_, err = n.importFile(ctx, file, rows, "--key", "key", "--out", dir+"/map.csv")
			}
			return err
		}},
	}, err
}

// settle waits until the node has finished what earlier writes have left to do. It begins its snapshots five seconds after the
// last write, so a node that is idle at once may not be done.
func (r *run) settle(ctx context.Context) error {
	if err := wait.For(ctx, 2*r.Round); err != nil {
		return err
	}
	return r.awaitIdle(ctx)
}

// compareBusy measures Repeats rounds with the work, and a quiet round after each. A round repeats the work until Round has passed.
// The quiet round is as long, because one stall decides the p99 of a short round, and vanishes in that of a long one.
func (r *run) compareBusy(ctx context.Context, t *target, plan *load.Plan, rate float64, w work) error {
	var busy, quiet, seconds []float64
	var length time.Duration // of the latest round with the work
	repeat := func() (err error) {
		start := time.Now()
		for end := start.Add(r.Round); err == nil && time.Now().Before(end); {
			began := time.Now()
			err = w.do()
			seconds = append(seconds, time.Since(began).Seconds())
		}
		length = time.Since(start)
		return err
	}
	for range r.Repeats {
		p99, err := r.p99During(ctx, t, plan, rate, work{name: w.name, do: repeat})
		if err != nil {
			return err
		}
		busy = append(busy, p99)
		if err := r.settle(ctx); err != nil {
			return err
		}
		p99, err = r.p99During(ctx, t, plan, rate, work{name: "quiet", do: func() error { return wait.For(ctx, length) }})
		if err != nil {
			return err
		}
		quiet = append(quiet, p99)
	}
	row := Busy{Work: w.name, PageRate: rate, Seconds: *spreadOf(seconds), P99: *spreadOf(busy), QuietP99: *spreadOf(quiet)}
	if w.timeAlone {
		seconds = nil
		for range r.Repeats {
			if err := repeat(); err != nil {
				return err
			}
		}
		row.Alone = spreadOf(seconds)
	}
	r.part.Busy = append(r.part.Busy, row)
	return nil
}

// p99During sends pages at that rate while the work runs, and returns their p99 in ms.
func (r *run) p99During(ctx context.Context, t *target, plan *load.Plan, rate float64, w work) (float64, error) {
	var res load.Result
	err := r.drive(ctx, t, func(gen *load.Generator) (err error) {
		if _, err := gen.Closed(ctx, plan, 0, r.WarmUp); err != nil { // uses every connection, as in openLoop
			return err
		}
		res, err = gen.OpenDuring(ctx, plan, rate, w.do)
		return err
	})
	if err != nil {
		return 0, err
	}
	var l Latency
	l.fill(res.Latency)
	r.logf("%s at %.0f/s: p50 %.2f ms, p99 %.2f ms, max %.2f ms", w.name, rate, l.P50, l.P99, l.Max)
	return l.P99, nil
}

func (p *Part) busyTable(b *bytes.Buffer) {
	if len(p.Busy) > 0 {
		head(b, "p99 of a page in ms; lower is better", "pages/s", "during the work", "quiet", "ratio", "seconds for the work", "without pages")
	}
	for _, v := range p.Busy {
		alone := "–"
		if v.Alone != nil {
			alone = figure(v.Alone.Median)
		}
		line(b, v.Work, thousands(v.PageRate), v.P99.String(), v.QuietP99.String(), ratio(v.P99.Median, v.QuietP99.Median),
			figure(v.Seconds.Median), alone)
	}
}

// rotate rotates the data key, and asks once a second whether the old one is gone.
func (r *run) rotate(ctx context.Context, n *node) error {
	_, err := n.cliAs(ctx, "operator", "keys", "rotate")
	for err == nil {
		var s sysapi.KeysStatus
		text, failure := n.cliAs(ctx, "operator", "keys", "show", "--json")
		if err := errors.Join(failure, json.Unmarshal(text, &s)); err != nil || s.Phase == sysapi.PhaseIdle {
			return err
		}
		err = wait.For(ctx, 10*r.WarmUp)
	}
	return err
}
