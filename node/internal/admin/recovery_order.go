package admin

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/wait"
	"cloakroom/node/internal/seal"
	"cloakroom/node/internal/stage"
	"cloakroom/securemem/recovery"
)

// Recoverer collects custodians' shares for a recovery. The directory may be lost, so bearer tokens cannot
// authorize one. It takes as many shares as an unseal, all given for the same order.
type Recoverer struct {
	cfg        Config
	ordered    atomic.Bool                       // an order has received enough shares
	recipients atomic.Pointer[sysapi.Recipients] // the latest that a caller has sent; an order has only their hash

	mu        sync.Mutex
	collector *recovery.Collector // nil before the first share
	file      []byte              // the keyring file that the shares must open
	order     sysapi.RecoveryOrder
	job       *recoveryJob // job of the last order that received enough shares
}

// NewRecoverer returns a Recoverer. The caller must close it.
func NewRecoverer(cfg Config) *Recoverer { return &Recoverer{cfg: cfg} }

// OrderRecovery accepts one share, in guarded memory. With the last share needed, it unseals the node if
// necessary and starts to plan the recovery.
func (r *Recoverer) OrderRecovery(_ context.Context, order sysapi.RecoveryOrder, share []byte) (sysapi.RecoveryShares, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	collector, file, err := r.collectorFor(order)
	if err == nil && order.NewKeys != nil {
		err = r.checkNewKeys(order)
	}
	if err != nil {
		return sysapi.RecoveryShares{}, err
	}
	if order.AcceptUnknownErasures && r.cfg.Stage.Get() == stage.Ready { // only a ready node knows whether the cluster awaits acceptance
		if view := r.cfg.Cluster.Directory(); !view.AwaitsAcceptance() {
			return r.nothingToAccept(view, share)
		}
	}
	have, seed, err := collector.Offer(share)
	if err != nil {
		return sysapi.RecoveryShares{}, err // a new collector is empty and needs no Close
	}
	status := r.cfg.Unsealer.StatusOf(have)
	told := sysapi.RecoveryShares{Given: status.Given, Needed: status.Needed, LapsesSec: status.LapsesSec}
	if order.AcceptUnknownErasures {
		told.UnknownSince = r.cfg.Unaccepted()
		told.EarlierRestore = r.cfg.EarlierRestore()
	}
	if r.collector != nil && r.collector != collector {
		told.Anew = r.collector.Progress().Have > 0
		r.collector.Close()
	}
	r.collector, r.file, r.order = collector, file, order
	if seed == nil {
		return told, nil
	}
	ring, err := r.cfg.Unsealer.OpenKeyring(file, seed)
	if err != nil {
		return told, err
	}
	r.job.stop()
	told.Ticket = rand.Text()
	if order.NewKeys != nil {
		r.job = r.startJob(told.Ticket, func(ctx context.Context, j *recoveryJob) error { return r.runNewKeys(ctx, j, order, ring) })
		r.job.restarts = true
		return told, nil
	}
	if !order.AcceptUnknownErasures {
		r.ordered.Store(true)
	}
	given := consent{shares: seal.SharesOf(file), unknownSince: told.UnknownSince}
	given.keyring = directory.SetKeyring{Version: ring.Version(), Hash: ring.Hash()}
	r.job = r.startJob(told.Ticket, func(ctx context.Context, j *recoveryJob) error {
		return r.runRecovery(ctx, j, order, given)
	})
	if r.cfg.Stage.Unsealed() == nil || !r.cfg.Unsealer.Deliver(ring) {
		ring.Close()
	}
	return told, nil
}

// collectorFor returns the collector of shares for order, or a new one if the order differs from the
// current one. The caller holds r.mu.
func (r *Recoverer) collectorFor(order sysapi.RecoveryOrder) (*recovery.Collector, []byte, error) {
	switch at := r.cfg.Stage.Get(); {
	case r.cfg.Context.Err() != nil || at == stage.Opening:
		return nil, nil, cloakroom.ErrStarting
	case at == stage.Joining || at == stage.Removed:
		return nil, nil, cloakroom.Because(cloakroom.ErrState, "this node is "+at.String()+": recover on a node of the cluster")
	case r.cfg.Folder != nil && r.cfg.Folder.Node().Restoring && !order.AcceptUnknownErasures && order.NewKeys == nil:
		return nil, nil, errRestoring
	case r.job != nil && r.job.progress().State == sysapi.Recovering:
		return nil, nil, cloakroom.Because(cloakroom.ErrState, "a recovery is under way on this node")
	}
	fresh, file, err := r.cfg.Unsealer.NewCollector()
	sameOrder := err == nil && r.collector != nil && reflect.DeepEqual(r.order, order)
	if sameOrder && seal.SharesOf(r.file).Recipient == seal.SharesOf(file).Recipient {
		return r.collector, file, nil
	}
	return fresh, file, err
}

// RecoveryOrdered reports whether custodians have given this node all shares for a recovery.
func (r *Recoverer) RecoveryOrdered() bool { return r.ordered.Load() }

// AwaitConfirmed waits until the ordered recovery is confirmed or has failed, and reports whether it was confirmed.
func (r *Recoverer) AwaitConfirmed(ctx context.Context) bool {
	for {
		r.mu.Lock()
		state := r.job.progress().State
		r.mu.Unlock()
		if state == sysapi.Recovering || state == sysapi.Recovered {
			return true
		}
		if state == sysapi.Failed || wait.For(ctx, 100*time.Millisecond) != nil {
			return false
		}
	}
}

// FollowRecovery returns the progress of the recovery with that ticket. confirm lets its plan go ahead.
func (r *Recoverer) FollowRecovery(ticket string, confirm bool) (sysapi.RecoveryProgress, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.job == nil || subtle.ConstantTimeCompare([]byte(ticket), []byte(r.job.ticket)) != 1 {
		next := "give it the shares again"
		if r.cfg.Stage.Get() != stage.Opening && !r.cfg.Unaccepted().IsZero() {
			next = "if new keys were confirmed, go on with the new shares and 'cloakroom recover --accept-unknown-erasures'; otherwise " + next
		}
		return sysapi.RecoveryProgress{}, cloakroom.Because(cloakroom.ErrState, "this node knows no recovery of that ticket: "+next)
	}
	if confirm {
		r.job.confirm()
	}
	if r.job.restarts && r.job.progress().State == sysapi.Recovering {
		r.job.running.Wait() // the node restarts afterwards, so the caller cannot poll for the result
	}
	return r.job.progress(), nil
}

// Close stops the job and wipes the shares. Call it after the node's context has ended, so that no new job
// can start.
func (r *Recoverer) Close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.job.stop()
	if r.collector != nil {
		r.collector.Close()
	}
}
