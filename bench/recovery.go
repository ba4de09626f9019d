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
	r.part.Recovery = &Recovery{}
	if err := r.withAndWithoutDisks(ctx, r.part.Recovery); err != nil {
		return err
	}
	for _, people := range r.Alone {
		r.stopServers()
		if err := r.powerCuts(ctx, r.part.Recovery, people); err != nil {
			return err
		}
	}
	return nil
}

// importParts is into how many files the people are cut: the two clusters take turns.
const importParts = 4

// withAndWithoutDisks compares two clusters, and goes on with the one on disk.
func (r *run) withAndWithoutDisks(ctx context.Context, out *Recovery) error {
	none, err := r.found(ctx, options{mode: "none", nodes: theNodes})
	if err != nil {
		return err
	}
	kept, err := r.found(ctx, options{nodes: theNodes})
	if err != nil {
		return err
	}
	if err := r.importInTurns(ctx, out, none, kept); err != nil {
		return err
	}
	all := []*contender{kept.nodes[0].contender("`continuous`"), none.nodes[0].contender("`none`")}
	if _, err := r.resolves(ctx, "Resolves at three nodes, by `recovery.mode`", r.draws(r.FewerPeople, page, false), all); err != nil {
		return err
	}
	for _, n := range none.nodes {
		n.server.Kill()
	}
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
		from, to := r.FewerPeople*part/importParts, r.FewerPeople*(part+1)/importParts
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
	out.People = r.FewerPeople
	out.ImportNone, out.ImportContinuous = float64(r.FewerPeople)/took[none].Seconds(), float64(r.FewerPeople)/took[kept].Seconds()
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
		_, err = f.nodes[i%len(f.nodes)].importPeople(ctx, 0, r.FewerPeople)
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
	plan := &load.Plan{Items: 1, Frame: c.writer.frame, Check: func(_ int, reply []byte) error { return c.writer.checkDeposit(1, reply) }}
	for i := range r.Missed {
		plan.Requests = append(plan.Requests, c.writer.store(nil, r.FewerPeople+i, 1))
	}
	if _, err := r.once(ctx, c, plan); err != nil {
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
	return r.asks(ctx, back, r.FewerPeople, r.FewerPeople+r.Missed)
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

// asks has a node name people from to to-1, each page of which must be right.
func (r *run) asks(ctx context.Context, n *fleetNode, from, to int) error {
	c := n.contender(n.name)
	if _, err := r.once(ctx, c, resolvePlan(c, r.everybody(from, to))); err != nil {
		return fmt.Errorf("ask %s for %d people: %w", n.name, to-from, err)
	}
	return nil
}

// powerCuts kills a node that stands alone with so many people, and counts from the
// last share until it is ready.
func (r *run) powerCuts(ctx context.Context, out *Recovery, people int) error {
	c, err := r.filled(ctx, "one node", options{}, people)
	if err != nil {
		return err
	}
	n, f := c.node, c.node.fleet
	var took []float64
	for range r.Repeats {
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
