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
	waits  holderWaits
}

// leaseKind is what differs between the barrier of a shard and that of the directory.
type leaseKind interface {
	// position returns what m has applied.
	position(m *member) uint64
	// holders returns who may still answer from before at, as the leader m knows it, and
	// until when there may be others, which cannot be asked.
	holders(ctx context.Context, m *member, term, at uint64) (ask []lease.Standing, rest time.Duration, err error)
	// reached asks a holder whether it has come to at, and gives it until ctx ends.
	pollHolder(ctx context.Context, g *group, who *lease.Standing, at uint64) bool
	// settleCall returns the call that has another node complete the barrier.
	settleCall(g *group, at uint64) (wire.Method, []byte)
}

// settle has the leader of g complete the barrier.
func (b *barrier) settle(ctx context.Context, g *group, at uint64) error {
	return b.sendToLeader(ctx, g, &settleRequest{b, g, at})
}

// settling is the errand of a barrier. Repeating it does no harm, so every failure is
// tried again.
type settleRequest struct {
	b  *barrier
	g  *group
	at uint64
}

func (e *settleRequest) runLocal(ctx context.Context) error { return e.b.runAsLeader(ctx, e.g, e.at) }

func (e *settleRequest) runRemote(ctx context.Context, node string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	var reply wire.SettleReply
	method, request := e.b.leases.settleCall(e.g, e.at)
	if err := e.b.net.invoke(ctx, node, method, request, &reply); err != nil {
		return "", fmt.Errorf("%w: %v", errNotLeader, err)
	}
	if reply.Code != wire.OK {
		return e.b.nodeOf(reply.Hint), fmt.Errorf("%w: %v", errNotLeader, reply.Code.Err())
	}
	return "", nil
}

// settleServeTimeout is how long a leader works on the barrier of another node before
// it says "not yet": a leader that falls silent is given up soon after.
const settleServeTimeout = attemptTimeout - 500*time.Millisecond

// serve completes the barrier for another node and returns the reply.
func (b *barrier) serve(ctx context.Context, g *group, at uint64) []byte {
	ctx, cancel := context.WithTimeout(ctx, settleServeTimeout)
	defer cancel()
	reply := wire.SettleReply{Code: wire.OK}
	if err := b.runAsLeader(ctx, g, at); err != nil {
		reply = wire.SettleReply{Code: wire.CodeOf(err), Hint: g.leaderHint()}
	}
	return reply.Append(nil)
}

// complete is the barrier at the leader: every holder of a lease from before at
// applies it, or is waited out.
func (b *barrier) runAsLeader(ctx context.Context, g *group, at uint64) error {
	m, term := g.lead()
	if m == nil || b.leases.position(m) < at || !g.stillLeads(m, term) {
		// A leader has applied all that was acknowledged, unless a newer leader did that.
		// The lead is checked again because at may have come from a newer leader in
		// between, whose grants are not in this table.
		return errNotLeader
	}
	poll, waitUntil, err := b.leases.holders(ctx, m, term, at)
	if err != nil {
		return err
	}
	errs := make([]error, len(poll))
	var others sync.WaitGroup
	for i := range poll {
		if i+1 < len(poll) {
			others.Go(func() { errs[i] = b.awaitHolder(ctx, g, m, &poll[i], at) }) // ends with ctx, or the lease
		} else {
			errs[i] = b.awaitHolder(ctx, g, m, &poll[i], at)
		}
	}
	others.Wait()
	return errors.Join(append(errs, b.waitUntil(ctx, waitUntil))...)
}

// await waits until one holder has come to at, or its lease is over.
func (b *barrier) awaitHolder(ctx context.Context, g *group, m *member, who *lease.Standing, at uint64) error {
	l := b.waits.join(who)
	defer b.waits.leave(l)
	for {
		wake := l.polled.Wait()
		left := who.Over - b.uptime()
		if left <= 0 {
			return nil
		}
		upTo, myTurn := l.beginPoll(at)
		if upTo == 0 {
			return nil
		}
		if !myTurn {
			if err := b.sleep(ctx, wake, left); err != nil {
				return err
			}
			continue
		}
		asking, cancel := context.WithTimeout(ctx, min(max(left, time.Millisecond), attemptTimeout))
		reached := b.leases.pollHolder(asking, g, who, upTo)
		cancel()
		if reached {
			m.table.Applied(who.Replica, upTo)
			l.endPoll(upTo, true)
			continue
		}
		err := b.sleep(ctx, nil, min(left, pollRetryDelay))
		l.endPoll(upTo, false) // only now, or the others would ask without a pause
		if err != nil {
			return err
		}
	}
}

// pollRetryDelay is when a replica that gave no answer is asked again.
const pollRetryDelay = 20 * time.Millisecond

// lanes are the ways to the holders that barriers wait for: one
// ask at a time to each, for all that wait.
type holderWaits struct {
	mu  sync.Mutex
	all map[string]*holderWait // by replica; those that somebody waits at
}

// lane is the way to one replica.
type holderWait struct {
	replica string
	mu      *sync.Mutex // of lanes
	polled  bell.Bell   // rings after every ask
	waiting int         // barriers
	busy    bool        // one of them asks
	want    uint64      // highest index that any waits for
	applied uint64      // highest index it said it has applied
}

// join has the caller wait at the lane of a replica, until leave.
func (ws *holderWaits) join(who *lease.Standing) *holderWait {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if ws.all == nil {
		ws.all = make(map[string]*holderWait)
	}
	at := ws.all[who.Replica]
	if at == nil {
		at = &holderWait{replica: who.Replica, mu: &ws.mu}
		ws.all[who.Replica] = at
	}
	at.waiting++
	return at
}

func (ws *holderWaits) leave(at *holderWait) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if at.waiting--; at.waiting == 0 {
		delete(ws.all, at.replica)
	}
}

// claim returns 0 if index is applied there. Otherwise it returns the index to
// ask for and whether the caller is the one to ask.
func (w *holderWait) beginPoll(index uint64) (upTo uint64, myTurn bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.applied >= index {
		return 0, false
	}
	w.want = max(w.want, index)
	myTurn = !w.busy
	w.busy = true
	return w.want, myTurn
}

// answered notes what became of an ask.
func (w *holderWait) endPoll(index uint64, applied bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.busy = false
	if applied {
		w.applied = max(w.applied, index)
	}
	w.polled.Ring()
}
