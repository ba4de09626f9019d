package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
)

// traffic writes and reads through nodes of the cluster until it is stopped.
type traffic struct {
	h       *testCluster
	stop    context.CancelFunc
	working sync.WaitGroup
	done    atomic.Int64
	unsure  atomic.Int64 // writes that had to be repeated: their outcome was unknown

	mu    sync.Mutex
	wrote map[uint64]cloakroom.ShardID
	gone  map[string]bool // nodes that get no more requests
	under map[string]int  // requests under way, by node
	fault error
}

// load begins traffic with that many clients.
func (h *testCluster) load(clients int) *traffic {
	ctx, cancel := context.WithCancel(context.Background())
	l := &traffic{h: h, stop: cancel, wrote: make(map[uint64]cloakroom.ShardID), gone: make(map[string]bool), under: make(map[string]int)}
	for i := range clients {
		l.working.Go(func() { l.work(ctx, uint64(i+1)<<32) }) // ends with ctx
	}
	h.t.Cleanup(func() { cancel(); l.working.Wait() })
	return l
}

func (l *traffic) work(ctx context.Context, serial uint64) {
	for ctx.Err() == nil {
		for _, name := range l.h.names() {
			n := l.h.node(name)
			if n == nil || n.groups.Ready.Load() == nil || !l.enter(name) {
				continue
			}
			serial++
			err := l.one(n, cloakroom.ShardID(serial%uint64(l.h.shards)), serial)
			l.mu.Lock()
			l.under[name]--
			if err != nil && l.fault == nil {
				l.fault = fmt.Errorf("request %d by %s: %w", serial, name, err)
			}
			l.mu.Unlock()
			if err != nil {
				return
			}
			<-time.After(pause)
		}
	}
}

// pause separates two requests of a client, because requests in a bubble take no time.
const pause = 5 * time.Millisecond

// enter counts a request to a node, unless the node was taken out of the traffic.
func (l *traffic) enter(name string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.gone[name] {
		return false
	}
	l.under[name]++
	return true
}

// one writes a subject and reads it through the same node.
func (l *traffic) one(n *testNode, shard cloakroom.ShardID, serial uint64) error {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	for {
		err := n.deposit(ctx, shard, serial, fmt.Sprint("value ", serial))
		if err == nil {
			break
		}
		if !errors.Is(err, cloakroom.ErrOutcomeUnknown) || ctx.Err() != nil {
			return err
		}
		l.unsure.Add(1)
	}
	l.mu.Lock()
	l.wrote[serial] = shard
	l.mu.Unlock()
	got, err := n.readLinearizable(ctx, shard, serial)
	if err == nil && got != fmt.Sprint("value ", serial) {
		err = fmt.Errorf("read %q", got)
	}
	l.done.Add(1)
	return err
}

// leave stops new requests to a node, as a load balancer does before a stop, and waits for those in flight.
func (l *traffic) leave(name string) {
	l.h.t.Helper()
	l.mu.Lock()
	l.gone[name] = true
	l.mu.Unlock()
	l.h.await("nobody asks "+name, func() (bool, string) {
		l.mu.Lock()
		defer l.mu.Unlock()
		return l.under[name] == 0, fmt.Sprint(l.under)
	})
}

// join sends requests to a node again.
func (l *traffic) join(name string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.gone[name] = false
}

// end stops the traffic and reads all that was written through one node.
func (l *traffic) end(through string) {
	l.h.t.Helper()
	l.stop()
	l.working.Wait()
	if l.fault != nil {
		l.h.t.Errorf("a request failed: %v", l.fault)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	for serial, shard := range l.wrote {
		if got, err := l.h.node(through).readLinearizable(ctx, shard, serial); err != nil || got != fmt.Sprint("value ", serial) {
			l.h.t.Fatalf("%d of shard %d: %q, %v", serial, shard, got, err)
		}
	}
	l.h.t.Logf("%d requests, %d writes repeated because their outcome was unknown", l.done.Load(), l.unsure.Load())
}

// awaitBalance waits until every living node holds as many replicas and leads
// as many groups as it should, give or take one.
func (h *testCluster) awaitBalance(nodes ...string) {
	h.t.Helper()
	h.await("balance", func() (bool, string) {
		leads := map[string]int{}
		for _, name := range nodes {
			leads[name] = 0
		}
		if placed, why := h.placed(nodes); !placed {
			return false, why
		}
		for g := range h.node(nodes[0]).Directory().Groups() {
			leader := ""
			for _, name := range nodes {
				if m, _ := h.node(name).groups.Group(g).Lead(); m != nil {
					leader = name
				}
			}
			if leader == "" {
				return false, g.String() + " has no leader"
			}
			leads[leader]++
		}
		return even(leads), fmt.Sprintf("leads %v", leads)
	})
}

// placed reports whether the replicas are spread evenly over just these nodes, and none is moving.
func (h *testCluster) placed(nodes []string) (bool, string) {
	holds := map[string]int{}
	for _, name := range nodes {
		holds[name] = 0
	}
	view := h.node(nodes[0]).Directory()
	for g := range view.Groups() {
		info, _ := view.Group(g)
		if g != directory.DirectoryGroup && len(info.Replicas) != view.Wanted() { // one that moves has one more
			return false, fmt.Sprintf("%s: %+v", g, info.Replicas)
		}
		for i := range info.Replicas {
			r := &info.Replicas[i]
			if _, there := holds[r.Node]; !there || r.State == directory.Leaving || r.State == directory.Preparing && g != directory.DirectoryGroup {
				return false, fmt.Sprintf("%s: %+v", g, info.Replicas)
			}
			if g != directory.DirectoryGroup {
				holds[r.Node]++
			}
		}
	}
	return even(holds), fmt.Sprintf("replicas %v", holds)
}

func even(counts map[string]int) bool {
	least, most := 1<<30, 0
	for _, n := range counts {
		least, most = min(least, n), max(most, n)
	}
	return most-least <= 1
}

// silence returns the longest time for which any node has not heard from the named one. On a busy machine, that time may begin before
// the node stopped.
func (h *testCluster) silence(of string) time.Duration {
	var longest time.Duration
	for _, name := range h.names() {
		n := h.node(name)
		info, _ := n.Directory().Node(of)
		silent, _ := n.SilentFor(of, info.Incarnation)
		longest = max(longest, silent)
	}
	return longest
}
