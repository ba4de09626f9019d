package bench

import (
	"context"
	"errors"
	"time"

	"cloakroom/bench/server"
	"cloakroom/internal/wait"
)

// recovery measures the disk that three nodes use, and how soon a killed node is back.
func (r *run) recovery(ctx context.Context) error {
	out := &Recovery{People: r.FewerPeople}
	if err := r.diskUnderWrites(ctx, out); err != nil {
		return err
	}
	r.stopServers()
	if err := r.powerCuts(ctx, out); err != nil {
		return err
	}
	r.part.Recovery = out
	return nil
}

// overImports is how often all people are imported again while the disk is watched. By then
// every log has reached its size limit.
const overImports = 3

// diskUnderWrites imports all people repeatedly, and measures the peak size of the nodes' folders.
func (r *run) diskUnderWrites(ctx context.Context, out *Recovery) error {
	f, err := r.startFleet(ctx, options{nodes: usualNodes})
	if err != nil {
		return err
	}
	if err := f.nodes[0].importPeople(ctx, importColumns, r.FewerPeople); err != nil {
		return err
	}
	for _, n := range f.nodes {
		used, err := n.memory(ctx)
		if err != nil {
			return err
		}
		out.Memory = max(out.Memory, used)
	}
	most := f.watchDisks()
	for i := 0; i < overImports && err == nil; i++ {
		err = f.nodes[i%len(f.nodes)].importPeople(ctx, importColumns, r.FewerPeople)
	}
	var watched error
	out.MostOnDisk, watched = most()
	r.logf("%-28s %.1f MiB at most, %.2f of the %.1f MiB in memory", "disk under writes", mib(out.MostOnDisk), float64(out.MostOnDisk)/float64(out.Memory), mib(out.Memory))
	return errors.Join(err, watched)
}

// diskPollInterval is how often the folders are measured.
const diskPollInterval = 50 * time.Millisecond

// watchDisks measures the folders of all nodes until stop is called. stop returns the largest size
// that any folder had, without the audit log.
func (f *fleet) watchDisks() (stop func() (int64, error)) {
	ctx, cancel := context.WithCancel(context.Background())
	type diskPeak struct {
		bytes int64
		err   error
	}
	result := make(chan diskPeak)
	go func() { // ends when stop is called
		var most diskPeak
		for {
			for _, n := range f.nodes {
				used, err := server.DiskUse(n.folder(), "audit.log")
				most.bytes, most.err = max(most.bytes, used), errors.Join(most.err, err)
			}
			if most.err != nil || wait.For(ctx, diskPollInterval) != nil {
				break
			}
		}
		<-ctx.Done()
		result <- most
	}()
	return func() (int64, error) {
		cancel()
		most := <-result
		return most.bytes, most.err
	}
}

// powerCuts kills a single node, and measures the time from the last share until it is ready.
func (r *run) powerCuts(ctx context.Context, out *Recovery) error {
	c, err := r.filled(ctx, "one node", options{}, r.People)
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
		if _, err := f.cli(ctx, "unseal", "--addr", n.operator(), "--share-file", f.path("init/share-1")); err != nil {
			return err
		}
		if err := n.server.AwaitReady(ctx); err != nil {
			return err
		}
		took = append(took, time.Since(begin).Seconds())
	}
	out.ReadyAfter = *spreadOf(took)
	r.logf("after a power cut: ready %.2f s after the last share", took)
	return r.resolveAll(ctx, everybody(r.People), n.contender(c.name)) // nobody was lost
}
