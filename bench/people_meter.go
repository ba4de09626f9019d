package bench

import (
	"context"
	"slices"
	"sync"
	"time"

	"cloakroom/bench/internal/server"
	"cloakroom/internal/wait"
)

// stepUsage is what the nodes have used for one step, and for the work in the background that it has caused.
type stepUsage struct {
	what           string
	took           time.Duration // the step alone
	processor      time.Duration
	written        int64
	peak, overhead int64 // the most memory of one process, with and without its record memory
}

// memoryPollInterval is how often the memory of the nodes is read during a step.
const memoryPollInterval = 200 * time.Millisecond

// measureStep runs a step, and waits until the nodes are idle again. The step may start and kill nodes.
func (c *cluster) measureStep(ctx context.Context, what string, do func() error) (stepUsage, error) {
	r, u := c.run, stepUsage{what: what}
	before := r.countersOfServers()
	watching, stop := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() { u.peak, u.overhead = c.watchMemory(watching) }) // ends with stop
	began := time.Now()
	err := do()
	u.took = time.Since(began)
	if err == nil {
		err = r.settle(ctx)
	}
	stop()
	watcher.Wait()
	for s, now := range r.countersOfServers() {
		u.processor += now.processor - before[s].processor
		u.written += now.written - before[s].written
	}
	r.logf("%s: %.1f s, %.1f s of the processor, %.0f MiB written, at most %.0f MiB of memory, %.0f beside the records",
		what, u.took.Seconds(), u.processor.Seconds(), mib(u.written), mib(u.peak), mib(u.overhead))
	return u, err
}

// counters are what a process has used since its start.
type counters struct {
	processor time.Duration
	written   int64
}

// countersOfServers returns the counters of the servers that still run.
func (r *run) countersOfServers() map[*server.Server]counters {
	all := map[*server.Server]counters{}
	for _, s := range r.launchedServers() {
		if processor, err := s.CPU(); err == nil {
			written, _ := s.Written() // only root may read it
			all[s] = counters{processor, written}
		}
	}
	return all
}

func (r *run) launchedServers() []*server.Server {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.launched)
}

// watchMemory returns the most memory that a node has had until ctx ends, and the most beside its record memory.
// A node that is starting has no metrics, so only the first figure covers a start.
func (c *cluster) watchMemory(ctx context.Context) (peak, overhead int64) {
	for {
		for _, s := range c.run.launchedServers() {
			resident, err := s.RSS()
			if err != nil {
				continue // it was killed
			}
			peak = max(peak, resident)
			records, err := sumMetric(ctx, "cloakroom_arena_mapped_bytes", []*node{{cluster: c, name: s.Name()}})
			if err == nil && records > 0 {
				overhead = max(overhead, resident-int64(records))
			}
		}
		if wait.For(ctx, min(memoryPollInterval, c.run.Round)) != nil {
			return peak, overhead
		}
	}
}
