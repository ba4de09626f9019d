package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"cloakroom/cluster/bell"
	"cloakroom/cluster/lease"
	"cloakroom/cluster/wire"
)

// barrier waits until no holder of a lease can answer from before a position: an index of
// a shard, or an epoch of the directory. LEASES.md has the proof.
type barrier struct {
	*router
	leases leaseKind
	lanes  lanes
}

// leaseKind is what differs between the barrier of a shard and that of the directory.
type leaseKind interface {
	// position returns what m has applied.
	position(m *member) uint64
	// holders returns who may still answer from before at, as the leader m knows it, and
	// until when there may be others, which cannot be asked.
	holders(ctx context.Context, m *member, term, at uint64) (ask []lease.Standing, rest time.Duration, err error)
	// reached asks a holder whether it has come to at, and gives it until ctx ends.
	reached(ctx context.Context, g *group, who *lease.Standing, at uint64) bool
	// settleCall returns the call that has another node complete the barrier.
	settleCall(g *group, at uint64) (wire.Method, []byte)
}

// settle has the leader of g complete the barrier.
func (b *barrier) settle(ctx context.Context, g *group, at uint64) error {
	return b.carry(ctx, g, &settling{b, g, at})
}

// settling is the errand of a barrier. Repeating it does no harm, so every failure is
// tried again.
type settling struct {
	b  *barrier
	g  *group
	at uint64
}

func (e *settling) here(ctx context.Context) error { return e.b.complete(ctx, e.g, e.at) }

func (e *settling) there(ctx context.Context, node string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, attemptTime)
	defer cancel()
	var reply wire.SettleReply
	method, request := e.b.leases.settleCall(e.g, e.at)
	if err := e.b.net.ask(ctx, node, method, request, &reply); err != nil {
		return "", fmt.Errorf("%w: %v", errMoved, err)
	}
	if reply.Code != wire.OK {
		return e.b.nodeOf(reply.Hint), fmt.Errorf("%w: %v", errMoved, reply.Code.Err())
	}
	return "", nil
}

// settleStep is how long a leader works on the barrier of another node before
// it says "not yet": a leader that falls silent is given up soon after.
const settleStep = attemptTime - 500*time.Millisecond

// serve completes the barrier for another node and returns the reply.
func (b *barrier) serve(ctx context.Context, g *group, at uint64) []byte {
	ctx, cancel := context.WithTimeout(ctx, settleStep)
	defer cancel()
	reply := wire.SettleReply{Code: wire.OK}
	if err := b.complete(ctx, g, at); err != nil {
		reply = wire.SettleReply{Code: wire.CodeOf(err), Hint: g.leaderHint()}
	}
	return reply.Append(nil)
}

// complete is the barrier at the leader: every holder of a lease from before at
// applies it, or is waited out.
func (b *barrier) complete(ctx context.Context, g *group, at uint64) error {
	m, term := g.lead()
	if m == nil || b.leases.position(m) < at || !g.still(m, term) {
		// A leader has applied all that was acknowledged, unless a newer leader did that.
		// The lead is checked again because at may have come from a newer leader in
		// between, whose grants are not in this table.
		return errMoved
	}
	ask, rest, err := b.leases.holders(ctx, m, term, at)
	if err != nil {
		return err
	}
	faults := make([]error, len(ask))
	var others sync.WaitGroup
	for i := range ask {
		if i+1 < len(ask) {
			others.Go(func() { faults[i] = b.await(ctx, g, m, &ask[i], at) }) // ends with ctx, or the lease
		} else {
			faults[i] = b.await(ctx, g, m, &ask[i], at)
		}
	}
	others.Wait()
	return errors.Join(append(faults, b.waitUntil(ctx, rest))...)
}

// await waits until one holder has come to at, or its lease is over.
func (b *barrier) await(ctx context.Context, g *group, m *member, who *lease.Standing, at uint64) error {
	l := b.lanes.join(who)
	defer b.lanes.leave(l)
	for {
		ring := l.news.Wait()
		left := who.Over - b.uptime()
		if left <= 0 {
			return nil
		}
		upTo, mine := l.claim(at)
		if upTo == 0 {
			return nil
		}
		if !mine {
			if err := b.rest(ctx, ring, left); err != nil {
				return err
			}
			continue
		}
		asking, cancel := context.WithTimeout(ctx, min(max(left, time.Millisecond), attemptTime))
		reached := b.leases.reached(asking, g, who, upTo)
		cancel()
		if reached {
			m.table.Applied(who.Replica, upTo)
			l.answered(upTo, true)
			continue
		}
		err := b.rest(ctx, nil, min(left, awaitRetry))
		l.answered(upTo, false) // only now, or the others would ask without a pause
		if err != nil {
			return err
		}
	}
}

// awaitRetry is when a replica that gave no answer is asked again.
const awaitRetry = 20 * time.Millisecond

// lanes are the ways to the holders that barriers wait for: one
// ask at a time to each, for all that wait.
type lanes struct {
	mu  sync.Mutex
	all map[string]*lane // by replica; those that somebody waits at
}

// lane is the way to one replica.
type lane struct {
	replica string
	mu      *sync.Mutex // of lanes
	news    bell.Bell   // rings after every ask
	waiting int         // barriers
	busy    bool        // one of them asks
	want    uint64      // highest index that any waits for
	applied uint64      // highest index it said it has applied
}

// join has the caller wait at the lane of a replica, until leave.
func (l *lanes) join(who *lease.Standing) *lane {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.all == nil {
		l.all = make(map[string]*lane)
	}
	at := l.all[who.Replica]
	if at == nil {
		at = &lane{replica: who.Replica, mu: &l.mu}
		l.all[who.Replica] = at
	}
	at.waiting++
	return at
}

func (l *lanes) leave(at *lane) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if at.waiting--; at.waiting == 0 {
		delete(l.all, at.replica)
	}
}

// claim returns 0 if index is applied there. Otherwise it returns the index to
// ask for and whether the caller is the one to ask.
func (l *lane) claim(index uint64) (upTo uint64, mine bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.applied >= index {
		return 0, false
	}
	l.want = max(l.want, index)
	mine = !l.busy
	l.busy = true
	return l.want, mine
}

// answered notes what became of an ask.
func (l *lane) answered(index uint64, applied bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.busy = false
	if applied {
		l.applied = max(l.applied, index)
	}
	l.news.Ring()
}
