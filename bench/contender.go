package bench

import (
	"context"
	"errors"
	"fmt"
	"time"

	"cloakroom/bench/load"
	"cloakroom/bench/server"
	"cloakroom/internal/wait"
)

// protocol is how one kind of server is spoken to.
type protocol interface {
	frame(reply []byte) (int, error)
	// resolve asks for the names of people.
	resolve(dst []byte, who []uint32) []byte
	// checkResolve judges a whole reply.
	checkResolve(who []uint32, reply []byte) error
	// store puts people under their own ids.
	store(dst []byte, from, n int) []byte
	// deposit puts new people; where the server draws the ids, it does.
	deposit(dst []byte, from, n int) []byte
	checkDeposit(n int, reply []byte) error
}

// contender is a server under measurement, and the way to call it.
type contender struct {
	name           string
	reader, writer protocol
	dial           load.Config
	servers        []*server.Server // all processes that work for it
	node           *fleetNode       // nil for the peer
}

// with returns a copy that uses so many connections.
func (c contender) with(connections int) *contender {
	c.dial.Connections = connections
	return &c
}

// reading returns a copy of a node's contender that reads in another way.
func (c contender) reading(name string, change func(*cloakroomProtocol)) *contender {
	p := *c.reader.(*cloakroomProtocol)
	change(&p)
	c.name, c.reader = name, &p
	return &c
}

// connect gives use a generator with new connections. They are never kept for later,
// because a node closes a new connection that stays silent for five seconds.
func (c *contender) connect(ctx context.Context, use func(*load.Generator) error) error {
	gen, err := load.Dial(ctx, c.dial)
	if err != nil {
		return err
	}
	defer gen.Close()
	return use(gen)
}

// attempts bounds how often a step is tried while the server is busy.
const attempts = 8

// patiently repeats a step for which the server was too busy, and counts that in the report.
func (r *run) patiently(ctx context.Context, step func() error) error {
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

// drive connects patiently.
func (r *run) drive(ctx context.Context, c *contender, use func(*load.Generator) error) error {
	if err := r.patiently(ctx, func() error { return c.connect(ctx, use) }); err != nil {
		return fmt.Errorf("%s: %w", c.name, err)
	}
	return nil
}

// once sends each request of the plan, and checks every reply.
func (r *run) once(ctx context.Context, c *contender, plan *load.Plan) (res load.Result, err error) {
	checked := c.with(min(c.dial.Connections, plan.Len())) // none stays silent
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
	storeConnections = 20   // divided by the nodes, which lose their leads to more
)

// store loads the first people under their own ids, and returns how many a second.
func (r *run) store(ctx context.Context, c *contender, to int) (float64, error) {
	total := load.Result{Items: int64(to)}
	for from := 0; from < to; {
		plan := &load.Plan{Frame: c.writer.frame, Check: func(_ int, reply []byte) error { return c.writer.checkDeposit(0, reply) }}
		for ; len(plan.Requests) < storeChunk && from < to; from += storeBatch {
			plan.Requests = append(plan.Requests, c.writer.store(nil, from, min(storeBatch, to-from)))
		}
		res, err := r.once(ctx, c.with(max(storeConnections/len(c.servers), 1)), plan)
		if err != nil {
			return 0, fmt.Errorf("store people: %w", err)
		}
		total.Elapsed += res.Elapsed
	}
	return total.ItemsPerSecond(), nil
}

// fill stores the first people in each contender.
func (r *run) fill(ctx context.Context, people int, all ...*contender) error {
	for _, c := range all {
		rate, err := r.store(ctx, c, people)
		if err != nil {
			return err
		}
		r.logf("%s: stored %s people, %s a second", c.name, thousands(people), thousands(rate))
	}
	return nil
}

// filled returns the first node of a new cluster with so many people.
func (r *run) filled(ctx context.Context, name string, o options, people int) (*contender, error) {
	f, err := r.found(ctx, o)
	if err != nil {
		return nil, err
	}
	c := f.nodes[0].contender(name)
	return c, r.fill(ctx, people, c)
}

// The names of the nodes that stand beside the peer.
const (
	ours    = "Cloakroom"
	withTLS = ours + " with TLS"
)

// pair returns a node and, if there is one, the peer. Each has so many people.
func (r *run) pair(ctx context.Context, people int) ([]*contender, error) {
	f, err := r.found(ctx, options{})
	if err != nil {
		return nil, err
	}
	all := []*contender{f.nodes[0].contender(ours)}
	if r.Peer != "" {
		peer, err := r.startPeer(ctx)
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
