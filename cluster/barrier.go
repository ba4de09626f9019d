package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/lease"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/internal/network"
	"cloakroom/cluster/internal/notify"
	"cloakroom/cluster/wire"
)

// barrier waits until no lease holder can answer from a state older than a given position.
// A position is a log index of a shard, or an epoch of the directory. LEASES.md has the proof.
type barrier struct {
	local  *local.Node
	net    *network.Network
	router *network.Router
	leases leaseKind
	waits  holderWaits
}

// leaseKind holds the steps that differ between a shard's barrier and the directory's.
type leaseKind interface {
	// position returns the last position that m has applied.
	position(m *groups.Member) uint64
	// holders returns, as ask, the lease holders that may still answer from a state older than the position at, as far as the
	// leader m knows. Holders that cannot be polled may exist too; their leases have expired by the uptime rest.
	holders(ctx context.Context, m *groups.Member, term, at uint64) (ask []lease.Grant, rest time.Duration, err error)
	// pollHolder reports whether a holder confirms, before ctx ends, that it has applied at.
	pollHolder(ctx context.Context, g *groups.Group, who *lease.Grant, at uint64) bool
	// settleCall returns the RPC that asks another node to run the barrier.
	settleCall(g *groups.Group, at uint64) (wire.Method, []byte)
}

// settle runs the barrier on the leader of g.
func (b *barrier) settle(ctx context.Context, g *groups.Group, position uint64) error {
	return b.router.SendToLeader(ctx, g, &settleRequest{b, g, position})
}

// settleRequest is the network.LeaderRequest of a barrier. It is idempotent, so every failure is retried.
type settleRequest struct {
	b  *barrier
	g  *groups.Group
	at uint64
}

func (e *settleRequest) RunLocal(ctx context.Context) error { return e.b.runAsLeader(ctx, e.g, e.at) }

func (e *settleRequest) RunRemote(ctx context.Context, node string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, local.AttemptTimeout)
	defer cancel()
	var reply wire.SettleReply
	method, request := e.b.leases.settleCall(e.g, e.at)
	if err := e.b.net.Invoke(ctx, node, method, request, &reply); err != nil {
		return "", fmt.Errorf("%w: %v", local.ErrNotLeader, err)
	}
	if reply.Code != wire.OK {
		return e.b.router.NodeOf(reply.Hint), fmt.Errorf("%w: %v", local.ErrNotLeader, reply.Code.Err())
	}
	return "", nil
}

// settleServeTimeout is how long a leader runs a barrier for another node before it tells
// that node to ask again. The caller thus notices a silent leader quickly.
const settleServeTimeout = local.AttemptTimeout - 500*time.Millisecond

// serve runs the barrier for another node and returns the encoded reply.
func (b *barrier) serve(ctx context.Context, g *groups.Group, position uint64) []byte {
	ctx, cancel := context.WithTimeout(ctx, settleServeTimeout)
	defer cancel()
	reply := wire.SettleReply{Code: wire.OK}
	if err := b.runAsLeader(ctx, g, position); err != nil {
		reply = wire.SettleReply{Code: wire.CodeOf(err), Hint: g.LeaderHint()}
	}
	return reply.Append(nil)
}

// runAsLeader runs the barrier on this node, which must lead g. It returns once every holder
// of a lease from before position has applied it, or that lease has expired.
func (b *barrier) runAsLeader(ctx context.Context, g *groups.Group, position uint64) error {
	m, term := g.Lead()
	if m == nil || b.leases.position(m) < position || !g.StillLeads(m, term) {
		// A leader has applied every acknowledged write, unless a newer leader acknowledged it.
		// Leadership is checked again because position may have come from a newer leader in the
		// meantime, whose leases are not in m's table.
		return local.ErrNotLeader
	}
	poll, waitUntil, err := b.leases.holders(ctx, m, term, position)
	if err != nil {
		return err
	}
	errs := make([]error, len(poll))
	var others sync.WaitGroup
	for i := range poll {
		if i+1 < len(poll) {
			others.Go(func() { errs[i] = b.awaitHolder(ctx, g, m, &poll[i], position) }) // ends with ctx or the lease
		} else {
			errs[i] = b.awaitHolder(ctx, g, m, &poll[i], position)
		}
	}
	others.Wait()
	return errors.Join(append(errs, b.local.WaitUntil(ctx, waitUntil))...)
}

// awaitHolder waits until one holder has applied position, or its lease has expired.
func (b *barrier) awaitHolder(ctx context.Context, g *groups.Group, m *groups.Member, who *lease.Grant, position uint64) error {
	l := b.waits.join(who)
	defer b.waits.leave(l)
	for {
		wake := l.polled.Wait()
		left := who.Expires - b.local.Uptime()
		if left <= 0 {
			return nil
		}
		upTo, myTurn := l.beginPoll(position)
		if upTo == 0 {
			return nil
		}
		if !myTurn {
			if err := b.local.Sleep(ctx, wake, left); err != nil {
				return err
			}
			continue
		}
		asking, cancel := context.WithTimeout(ctx, min(max(left, time.Millisecond), local.AttemptTimeout))
		reached := b.leases.pollHolder(asking, g, who, upTo)
		cancel()
		if reached {
			m.Granted.Applied(who.Replica, upTo)
			l.endPoll(upTo, true)
			continue
		}
		err := b.local.Sleep(ctx, nil, min(left, pollRetryDelay))
		l.endPoll(upTo, false) // only after the sleep: it wakes the other barriers, which would poll at once
		if err != nil {
			return err
		}
	}
}

// pollRetryDelay is the pause before a holder that did not answer is polled again.
const pollRetryDelay = 20 * time.Millisecond

// holderWaits lets concurrent barriers share their polls: each lease holder gets one poll at
// a time, on behalf of all barriers that wait for it.
type holderWaits struct {
	mu  sync.Mutex
	all map[string]*holderWait // waits by replica ID; only for holders that a barrier waits for
}

// holderWait is the shared state of the barriers that wait for one holder.
type holderWait struct {
	replica string
	mu      *sync.Mutex     // holderWaits.mu
	polled  notify.Notifier // notified after every poll
	waiting int             // number of barriers
	busy    bool            // a poll is in flight
	want    uint64          // highest index that a barrier waits for
	applied uint64          // highest index that the holder has confirmed
}

// join registers a barrier as waiting for a holder. The caller must call leave.
func (ws *holderWaits) join(who *lease.Grant) *holderWait {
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
	at.waiting--
	if at.waiting == 0 {
		delete(ws.all, at.replica)
	}
}

// beginPoll returns 0 if the holder has applied index. Otherwise it returns the index to poll
// for, and whether it is the caller's turn to poll. In that case the caller must call endPoll.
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

// endPoll records the result of a poll and wakes the other barriers.
func (w *holderWait) endPoll(index uint64, applied bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.busy = false
	if applied {
		w.applied = max(w.applied, index)
	}
	w.polled.Notify()
}
