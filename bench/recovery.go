package bench

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"cloakroom/bench/load"
	"cloakroom/bench/server"
	"cloakroom/internal/ports"
	"cloakroom/internal/wait"
)

// recovery measures what logs on disk cost and what they bring, with real processes:
// three nodes that keep them beside three that don't, a node of them that missed
// writes, and nodes that stand alone and come back after a power cut.
func (r *run) recovery(ctx context.Context) error {
	r.report.Recovery = &Recovery{}
	if err := r.withAndWithoutDisks(ctx, r.report.Recovery); err != nil {
		return err
	}
	for _, people := range r.Alone {
		if err := r.powerCuts(ctx, r.report.Recovery, people); err != nil {
			return err
		}
	}
	return nil
}

// importParts is into how many files the people are cut: the two clusters take turns.
const importParts = 4

// withAndWithoutDisks compares two clusters, and goes on with the one on disk.
func (r *run) withAndWithoutDisks(ctx context.Context, out *Recovery) error {
	none, err := r.found(ctx, "none", theNodes)
	if err != nil {
		return err
	}
	defer func() { none.close() }()
	kept, err := r.found(ctx, "continuous", theNodes)
	if err != nil {
		return err
	}
	defer func() { kept.close() }()
	if err := r.importInTurns(ctx, out, none, kept); err != nil {
		return err
	}
	var all []*contender
	for _, f := range []*fleet{none, kept} {
		c := f.nodes[0].contender("three nodes, recovery " + f.mode)
		if err := c.dial(ctx, r.Connections); err != nil {
			return err
		}
		defer c.gen.Close()
		all = append(all, c)
	}
	rows, err := r.resolveRow(ctx, "resolve, by recovery mode", 100, false, all)
	if err != nil {
		return err
	}
	out.ResolveRatio = rows[1].PerSecond.Median / rows[0].PerSecond.Median
	r.logf("%-28s continuous does %.3f of none", "resolve", out.ResolveRatio)
	none.close()
	if err := r.diskUnderWrites(ctx, out, kept); err != nil {
		return err
	}
	return r.missedWrites(ctx, out, kept)
}

// importInTurns fills both clusters, a part at a time; they take turns to go
// first.
func (r *run) importInTurns(ctx context.Context, out *Recovery, none, kept *fleet) error {
	took := map[*fleet]time.Duration{}
	for part := range importParts {
		from, to := r.People*part/importParts, r.People*(part+1)/importParts
		order := []*fleet{none, kept}
		if part%2 == 1 {
			slices.Reverse(order)
		}
		for _, f := range order {
			d, err := f.nodes[0].importPeople(ctx, from, to)
			if err != nil {
				return err
			}
			took[f] += d
			r.logf("%-28s %-12s %d rows in %v, %.0f rows/s", "import into three nodes", f.mode, to-from, d.Round(time.Millisecond), float64(to-from)/d.Seconds())
		}
	}
	out.People = r.People
	out.ImportNone, out.ImportContinuous = float64(r.People)/took[none].Seconds(), float64(r.People)/took[kept].Seconds()
	r.logf("%-28s continuous does %.2f of none", "import", out.ImportContinuous/out.ImportNone)
	return nil
}

// overImports is how often all people are stored again while the disk is watched: by
// then every log was full.
const overImports = 3

// diskUnderWrites stores all people again and again and looks how much the folders of
// the nodes take meanwhile.
func (r *run) diskUnderWrites(ctx context.Context, out *Recovery, f *fleet) error {
	for _, n := range f.nodes {
		used, err := n.memory(ctx)
		if err != nil {
			return err
		}
		out.Memory = max(out.Memory, used)
	}
	most := f.watchDisks()
	var err error
	for i := 0; i < overImports && err == nil; i++ {
		_, err = f.nodes[i%len(f.nodes)].importPeople(ctx, 0, r.People)
	}
	var watched error
	out.MostOnDisk, watched = most()
	r.logf("%-28s %.1f MiB at most, %.2f of the %.1f MiB in memory", "disk under writes", mib(out.MostOnDisk), float64(out.MostOnDisk)/float64(out.Memory), mib(out.Memory))
	return errors.Join(err, watched)
}

// diskLooks is how often the folders are looked at.
const diskLooks = 50 * time.Millisecond

// watchDisks looks at the folders of all nodes until the function that it returns is
// called, which tells the most that one of them took. The record of requests is no
// part of it.
func (f *fleet) watchDisks() (stop func() (int64, error)) {
	ctx, cancel := context.WithCancel(context.Background())
	type sight struct {
		bytes int64
		err   error
	}
	told := make(chan sight)
	go func() { // ends when stop is called
		var most sight
		for {
			for _, n := range f.nodes {
				used, err := server.DiskUse(n.folder(), "audit.log")
				most.bytes, most.err = max(most.bytes, used), errors.Join(most.err, err)
			}
			if most.err != nil || wait.For(ctx, diskLooks) != nil {
				break
			}
		}
		<-ctx.Done()
		told <- most
	}()
	return func() (int64, error) {
		cancel()
		most := <-told
		return most.bytes, most.err
	}
}

// missedWrites stops a node, writes people that it misses, and starts it again behind
// a relay that counts what the others send it.
func (r *run) missedWrites(ctx context.Context, out *Recovery, f *fleet) error {
	back, first := f.nodes[theNodes-1], f.nodes[0]
	back.server.Stop()
	c := first.contender("the two that are left")
	if err := c.dial(ctx, r.Connections); err != nil {
		return err
	}
	defer func() { c.gen.Close() }()
	plan := &load.Plan{Items: 1, Frame: c.frame, Check: func(_ int, reply []byte) error { return c.checkDeposit(1, reply) }}
	for i := range r.Missed {
		plan.Requests = append(plan.Requests, c.protocol.store(nil, r.People+i, 1))
	}
	if _, err := c.gen.Once(ctx, plan); err != nil {
		return fmt.Errorf("write what a node misses: %w", err)
	}
	goal, err := first.gauges(ctx)
	if err != nil {
		return err
	}
	behind, err := ports.Free(1)
	if err != nil {
		return err
	}
	counter, err := newRelay(back.cluster, behind[0])
	if err != nil {
		return err
	}
	defer counter.close()
	if err := back.configure(behind[0]); err != nil {
		return err
	}
	if err := back.start(ctx, ""); err != nil {
		return err
	}
	out.Missed, out.BackAfter = r.Missed, back.server.ReadyAfter().Seconds()
	if err := back.caughtUp(ctx, goal); err != nil {
		return err
	}
	out.SentToIt = counter.bytes.Load()
	r.logf("%-28s %d writes missed, ready after %.2f s, %.2f MiB were sent: %.1f %% of the data", "a node comes back", r.Missed, out.BackAfter,
		mib(out.SentToIt), 100*float64(out.SentToIt)/float64(out.Memory))
	return r.asks(ctx, back, r.People, r.People+r.Missed)
}

// caughtUp waits until the node has applied what goal says of every shard.
func (n *fleetNode) caughtUp(ctx context.Context, goal map[string]float64) error {
	ctx, cancel := context.WithTimeout(ctx, settleTime)
	defer cancel()
	for {
		now, err := n.gauges(ctx)
		if err != nil {
			return err
		}
		behind := 0
		for name, index := range goal {
			if strings.HasPrefix(name, "cloakroom_shard_applied_index{") && now[name] < index {
				behind++
			}
		}
		if behind == 0 {
			return nil
		}
		if err := wait.For(ctx, 20*time.Millisecond); err != nil {
			return fmt.Errorf("%s is behind in %d shards: %w", n.name, behind, err)
		}
	}
}

// askAtOnce bounds the requests that are built at a time.
const askAtOnce = 1_000_000

// asks has a node name people from to to-1, each page of which must be right.
func (r *run) asks(ctx context.Context, n *fleetNode, from, to int) error {
	for ; to-from > askAtOnce; from += askAtOnce {
		if err := r.asks(ctx, n, from, from+askAtOnce); err != nil {
			return err
		}
	}
	c := n.contender(n.name)
	plan := &load.Plan{Items: 1, Frame: c.frame}
	var pages [][]uint32
	for i := from; i < to; i += 100 {
		var page []uint32
		for one := i; one < min(i+100, to); one++ {
			page = append(page, uint32(one))
		}
		pages = append(pages, page)
		plan.Requests = append(plan.Requests, c.resolve(nil, page))
	}
	plan.Check = func(i int, reply []byte) error { return c.checkResolve(pages[i], reply) }
	gen, err := load.Dial(ctx, load.Config{Addr: n.api, Connections: r.Connections, CheckEvery: 1})
	if err != nil {
		return err
	}
	defer gen.Close()
	if _, err := gen.Once(ctx, plan); err != nil {
		return fmt.Errorf("ask %s for %d people: %w", n.name, to-from, err)
	}
	return nil
}

// powerCuts kills a node that stands alone with so many people, and counts from the
// last share until it is ready.
func (r *run) powerCuts(ctx context.Context, out *Recovery, people int) error {
	f, err := r.found(ctx, "continuous", 1)
	if err != nil {
		return err
	}
	defer f.close()
	n := f.nodes[0]
	c := n.contender("one node alone")
	if err := c.dial(ctx, fillConnections); err != nil {
		return err
	}
	stored, err := c.store(ctx, 0, people)
	c.gen.Close()
	if err != nil {
		return err
	}
	r.logf("%-28s %d people stored, %.0f/s", "one node alone", people, stored.ItemsPerSecond())
	var took []float64
	for range r.Starts {
		n.server.Kill()
		if err := n.start(ctx, "stage=sealed"); err != nil {
			return err
		}
		begin := time.Now()
		if _, err := f.order(ctx, "unseal", "--addr", n.operator(), "--share-file", f.path("init/share-1")); err != nil {
			return err
		}
		if err := n.server.AwaitReady(ctx); err != nil {
			return err
		}
		took = append(took, time.Since(begin).Seconds())
	}
	if err := r.asks(ctx, n, 0, people); err != nil { // nobody was lost in any of them
		return err
	}
	cut := PowerCut{People: people, ReadyAfter: *spreadOf(took)}
	out.PowerCuts = append(out.PowerCuts, cut)
	r.logf("%-28s %d people: ready %.2f s after the last share (%.2f–%.2f)", "after a power cut", people, cut.ReadyAfter.Median, cut.ReadyAfter.Min, cut.ReadyAfter.Max)
	waits, err := r.beside(ctx, n, people)
	if waits != nil {
		out.Waits = append(out.Waits, *waits)
	}
	return err
}
