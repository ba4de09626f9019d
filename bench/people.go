package bench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"cloakroom/client"
	"cloakroom/internal/wait"
)

// peopleFactor is how many times more people the scenario "people" stores in its larger node.
const peopleFactor = 10

// Step is what one step of an operator costs a node with few people, and one with peopleFactor times as many.
type Step struct {
	What  string      `json:"what"`
	Costs [2]StepCost `json:"costs"`
}

// StepCost has the figures of one step at one size.
type StepCost struct {
	People    int    `json:"people"`
	Seconds   Spread `json:"seconds"`
	Processor Spread `json:"processor_seconds"`
	Written   Spread `json:"mib_written"`
	Peak      Spread `json:"peak_mib"`          // of the process
	Overhead  Spread `json:"peak_overhead_mib"` // of the process, without its record memory
}

// morePeople measures what an operator's steps cost as one node gets more people.
func (r *run) morePeople(ctx context.Context) error {
	sizes := [2]int{r.People, peopleFactor * r.People}
	var rounds [2][][]stepUsage
	var pages [2][]float64
	for _, i := range turns(r.Repeats, len(sizes)) {
		used, page, err := r.runSteps(ctx, sizes[i])
		if err != nil {
			return fmt.Errorf("%d people: %w", sizes[i], err)
		}
		rounds[i] = append(rounds[i], used)
		pages[i] = append(pages[i], page)
		r.stopServers()
	}
	for at, first := range rounds[0][0] {
		step := Step{What: first.what}
		for i, people := range sizes {
			over := func(figure func(stepUsage) float64) Spread {
				var all []float64
				for _, round := range rounds[i] {
					all = append(all, figure(round[at]))
				}
				return *spreadOf(all)
			}
			step.Costs[i] = StepCost{
				People:    people,
				Seconds:   over(func(u stepUsage) float64 { return u.took.Seconds() }),
				Processor: over(func(u stepUsage) float64 { return u.processor.Seconds() }),
				Written:   over(func(u stepUsage) float64 { return mib(u.written) }),
				Peak:      over(func(u stepUsage) float64 { return mib(u.peak) }),
				Overhead:  over(func(u stepUsage) float64 { return mib(u.overhead) }),
			}
		}
		r.part.Steps = append(r.part.Steps, step)
	}
	for i, people := range sizes {
		r.addFigure(fmt.Sprintf("ms for a page of 100 among %s people", thousands(people)), pages[i]...)
	}
	return nil
}

// runSteps takes a new node through all steps. It also returns the median time of a page in ms.
func (r *run) runSteps(ctx context.Context, people int) (used []stepUsage, page float64, _ error) {
	c, err := r.startCluster(ctx, options{email: true})
	if err != nil {
		return nil, 0, err
	}
	n, file := c.nodes[0], c.path("people.csv")
	admin, adminErr := n.client(ctx, "admin", "--action", "schema-read,schema-write")
	site, siteErr := n.client(ctx, "site", "--action", "resolve,search", "--purpose", "display", "--all-fields", "--budget", maxBudget)
	if err := errors.Join(adminErr, siteErr, r.writeLogins(file, people)); err != nil {
		return nil, 0, err
	}
	measure := func(what string, do func() error) {
		if err != nil {
			return
		}
		var u stepUsage
		if u, err = c.measureStep(ctx, what, do); err != nil {
			err = fmt.Errorf("%s: %w", what, err)
		}
		used = append(used, u)
	}
	measure("`import`", func() error {
		_, err := n.importFile(ctx, file, people, "--id", "id")
		return err
	})
	measure("making addresses unique", func() error {
		_, err := r.buildIndex(ctx, n, admin, "email", func(f *client.SchemaField) { f.Unique, f.Compare = true, "canonical" })
		return err
	})
	measure("making names searchable", func() error {
		_, err := r.buildIndex(ctx, n, admin, "display_name", func(f *client.SchemaField) { f.Search = "partial" })
		return err
	})
	if err == nil {
		page, err = r.medianPage(ctx, site, people)
	}
	measure("a restart, until logins work", func() error { return r.restartUntilLogin(ctx, n, site) })
	measure("`backup save`", func() error {
		_, err := n.saveBackup(ctx)
		return err
	})
	return used, page, err
}

// writeLogins writes a file of people with a name and an address that nobody else has.
func (r *run) writeLogins(path string, people int) error {
	return writeRows(path, []string{"id", "display_name", "email"}, people, func(i uint64) []string {
		return []string{r.population.ID(i).String(), string(r.population.AppendName(nil, i)), string(appendEmail(nil, r.population, i))}
	})
}

// medianPage returns the median time of random pages through the Go client, in ms.
func (r *run) medianPage(ctx context.Context, site *client.Client, people int) (float64, error) {
	var times []float64
	for who := range slices.Chunk(r.shuffled(everybody(people))[:min(people, r.ClientPages*page)], page) {
		ids := make([]string, len(who))
		for i, one := range who {
			ids[i] = r.population.ID(uint64(one)).String()
		}
		began := time.Now()
		names, err := site.Names(ctx, ids, "display_name", "person", client.Query{})
		if err != nil {
			return 0, err
		}
		times = append(times, float64(time.Since(began))/float64(time.Millisecond))
		for i, one := range who {
			if names[i] != string(r.population.AppendName(nil, uint64(one))) {
				return 0, fmt.Errorf("person %d has another name or none", one)
			}
		}
	}
	return spreadOf(times).Median, nil
}

// restartUntilLogin kills the only node, starts it again, and waits until it can tell that an address is unknown.
func (r *run) restartUntilLogin(ctx context.Context, n *node, site *client.Client) error {
	n.server.Kill()
	if err := n.restart(ctx); err != nil {
		return err
	}
	for {
		if _, _, err := site.FindByEmail(ctx, "nobody@example.org"); err == nil {
			return nil
		}
		if err := wait.For(ctx, r.WarmUp); err != nil {
			return err
		}
	}
}

func (p *Part) stepTables(b *bytes.Buffer) {
	if len(p.Steps) == 0 {
		return
	}
	few, many := thousands(p.Steps[0].Costs[0].People), thousands(p.Steps[0].Costs[1].People)
	table := func(title string, of func(StepCost) Spread) {
		head(b, title+"; lower is better", few+" people", many, "ratio")
		for _, s := range p.Steps {
			small, large := of(s.Costs[0]), of(s.Costs[1])
			line(b, s.What, small.String(), large.String(), ratio(large.Median, small.Median))
		}
	}
	table("seconds", func(c StepCost) Spread { return c.Seconds })
	table("seconds of the processor", func(c StepCost) Spread { return c.Processor })
	table("MiB written", func(c StepCost) Spread { return c.Written })
	head(b, "most MiB of a node's process; lower is better", few+" people", "beside the records", many, "beside the records")
	for _, s := range p.Steps {
		small, large := s.Costs[0], s.Costs[1]
		line(b, s.What, small.Peak.String(), small.Overhead.String(), large.Peak.String(), large.Overhead.String())
	}
}
