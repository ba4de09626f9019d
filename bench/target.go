package bench

import (
	"context"
	"errors"
	"fmt"
	"time"

	"cloakroom/bench/internal/load"
	"cloakroom/bench/internal/server"
	"cloakroom/internal/wait"
)

// protocol builds the requests and checks the replies of one kind of server.
type protocol interface {
	frame(reply []byte) (int, error)
	// resolve appends a request for the names of people.
	resolve(dst []byte, who []uint32) []byte
	// checkResolve checks a whole reply.
	checkResolve(who []uint32, reply []byte) error
	// store appends a request that stores people under their own ids.
	store(dst []byte, from, n int) []byte
	checkDeposit(n int, reply []byte) error
}

// target is a server under measurement, and the way to call it.
type target struct {
	name           string
	reader, writer protocol
	dial           load.Config
	servers        []*server.Server // all processes that work for it
	node           *node            // nil for the peer
}

// withConnections returns a copy that uses that many connections.
func (t target) withConnections(connections int) *target {
	t.dial.Connections = connections
	return &t
}

// connect calls use with a generator that has new connections. It never reuses connections,
// because a node closes a new connection that stays silent for five seconds.
func (t *target) connect(ctx context.Context, use func(*load.Generator) error) error {
	gen, err := load.Dial(ctx, t.dial)
	if err != nil {
		return err
	}
	defer gen.Close()
	return use(gen)
}

// attempts bounds how often a step is tried while the server is busy.
const attempts = 8

// retryBusy repeats a step while the server is too busy, and counts the repeats in the report.
func (r *run) retryBusy(ctx context.Context, step func() error) error {
	for attempt := 1; ; attempt++ {
		err := step()
		if !errors.Is(err, load.ErrBusy) || attempt == attempts {
			return err
		}
		r.mu.Lock()
		r.part.Repeated++
		r.mu.Unlock()
		r.logf("repeating a step: %v", err)
		if err := wait.For(ctx, time.Duration(attempt)*200*time.Millisecond); err != nil {
			return err
		}
	}
}

// drive is connect, retried while the server is busy.
func (r *run) drive(ctx context.Context, t *target, use func(*load.Generator) error) error {
	if err := r.retryBusy(ctx, func() error { return t.connect(ctx, use) }); err != nil {
		return fmt.Errorf("%s: %w", t.name, err)
	}
	return nil
}

// once sends each request of the plan, and checks every reply.
func (r *run) once(ctx context.Context, t *target, plan *load.Plan) (res load.Result, err error) {
	checked := t.withConnections(min(t.dial.Connections, plan.Len())) // so that no connection stays silent
	checked.dial.CheckEvery = 1
	err = r.drive(ctx, checked, func(gen *load.Generator) (err error) {
		res, err = gen.Once(ctx, plan)
		return err
	})
	return res, err
}

const (
	storeBatch       = 1000 // people in one storing request
	storeChunk       = 500  // requests that are built at a time
	storeConnections = 20   // divided by the number of nodes; more would make them lose leadership
)

// store loads the people from first to to-1 under their own ids, and returns the people per second.
func (r *run) store(ctx context.Context, t *target, first, to int) (float64, error) {
	total := load.Result{Items: int64(to - first)}
	for from := first; from < to; {
		plan := &load.Plan{Frame: t.writer.frame, Check: func(_ int, reply []byte) error { return t.writer.checkDeposit(0, reply) }}
		for ; len(plan.Requests) < storeChunk && from < to; from += storeBatch {
			plan.Requests = append(plan.Requests, t.writer.store(nil, from, min(storeBatch, to-from)))
		}
		res, err := r.once(ctx, t.withConnections(max(storeConnections/len(t.servers), 1)), plan)
		if err != nil {
			return 0, fmt.Errorf("store people: %w", err)
		}
		total.Elapsed += res.Elapsed
	}
	return total.ItemsPerSecond(), nil
}

// fill stores the first people in each target.
func (r *run) fill(ctx context.Context, people int, all ...*target) error {
	for _, t := range all {
		rate, err := r.store(ctx, t, 0, people)
		if err != nil {
			return err
		}
		r.logf("%s: stored %s people, %s a second", t.name, thousands(people), thousands(rate))
	}
	return nil
}

// startFilled starts a cluster, stores that many people, and returns its first node.
func (r *run) startFilled(ctx context.Context, name string, o options, people int) (*target, error) {
	c, err := r.startCluster(ctx, o)
	if err != nil {
		return nil, err
	}
	t := c.nodes[0].target(name)
	return t, r.fill(ctx, people, t)
}

// ours is the name of Cloakroom's node in the tables.
const ours = "Cloakroom"

// startWithPeer is startBoth without TLS, and with the largest budget.
func (r *run) startWithPeer(ctx context.Context, people int) ([]*target, error) {
	return r.startBoth(ctx, options{}, people)
}

// startBoth starts a node and, if one is configured, the peer. It stores that many people in each.
func (r *run) startBoth(ctx context.Context, o options, people int) ([]*target, error) {
	c, err := r.startCluster(ctx, o)
	if err != nil {
		return nil, err
	}
	all := []*target{c.nodes[0].target(ours)}
	if r.Peer != "" {
		peer, err := r.startPeer(ctx, o.tls)
		if err != nil {
			return nil, err
		}
		all = append(all, peer)
	}
	if people == 0 {
		return all, nil
	}
	return all, r.fill(ctx, people, all...)
}
