package admin

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"slices"
	"sync"
	"sync/atomic"

	"cloakroom"
	"cloakroom/internal/sysapi"
	"cloakroom/node/operator"
	"cloakroom/node/stage"
	"cloakroom/securemem/recovery"
)

// recovering is how custodians order a recovery. The directory may be what is lost, so no
// token counts: shares do, as many as an unseal takes, and all for the same order.
type recovering struct {
	ordered atomic.Bool // an order has had all its shares

	mu        sync.Mutex
	gathering *recovery.Gathering // nil before the first share
	file      []byte              // the keyring file it is for
	order     sysapi.RecoveryOrder
	job       *recoveryJob // of the last order that had all its shares
}

// OrderRecovery takes one share, in guarded memory. With the last one needed it unseals the
// node if that is sealed, and begins to plan.
func (d *Desk) OrderRecovery(_ context.Context, order sysapi.RecoveryOrder, share []byte) (sysapi.RecoveryShares, error) {
	r := &d.recovering
	r.mu.Lock()
	defer r.mu.Unlock()
	gathering, file, err := d.gatheringFor(order)
	if err != nil {
		return sysapi.RecoveryShares{}, err
	}
	have, seed, err := gathering.Offer(share)
	if err != nil {
		return sysapi.RecoveryShares{}, err // a gathering without a share holds nothing
	}
	status := d.cfg.Door.UnsealStatus(have)
	told := sysapi.RecoveryShares{Given: status.Given, Needed: status.Needed, LapsesSec: status.LapsesSec}
	if r.gathering != nil && r.gathering != gathering {
		told.Anew = r.gathering.Progress().Have > 0
		r.gathering.Close()
	}
	r.gathering, r.file, r.order = gathering, file, order
	if seed == nil {
		return told, nil
	}
	keys, err := d.cfg.Door.OpenKeyring(file, seed)
	if err != nil {
		return told, err
	}
	r.job.stop()
	r.ordered.Store(true)
	r.job = d.startRecovery(order, rand.Text(), keys.Hash())
	if d.cfg.Stage.Unsealed() == nil || !d.cfg.Door.Bring(keys) {
		keys.Close()
	}
	told.Ticket = r.job.ticket
	return told, nil
}

// gatheringFor returns where a share for that order goes. The mutex of recovering is held.
func (d *Desk) gatheringFor(order sysapi.RecoveryOrder) (*recovery.Gathering, []byte, error) {
	r := &d.recovering
	switch at := d.cfg.Stage.Get(); {
	case d.ctx.Err() != nil || at == stage.Opening:
		return nil, nil, cloakroom.ErrStarting
	case at == stage.Joining || at == stage.Removed:
		return nil, nil, cloakroom.Because(cloakroom.ErrState, "this node is "+at.String()+": recover on a node of the cluster")
	case r.job != nil && r.job.progress().State == operator.Recovering:
		return nil, nil, cloakroom.Because(cloakroom.ErrState, "a recovery is under way on this node")
	case r.gathering != nil && r.order.From == order.From && slices.Equal(r.order.Gone, order.Gone):
		return r.gathering, r.file, nil
	}
	return d.cfg.Door.NewGathering()
}

// RecoveryOrdered reports whether custodians have given this node all shares for a recovery.
func (d *Desk) RecoveryOrdered() bool { return d.recovering.ordered.Load() }

// FollowRecovery tells how far the recovery of that ticket is. With confirm its plan is
// carried out.
func (d *Desk) FollowRecovery(ticket string, confirm bool) (sysapi.RecoveryProgress, error) {
	r := &d.recovering
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.job == nil || subtle.ConstantTimeCompare([]byte(ticket), []byte(r.job.ticket)) != 1 {
		return sysapi.RecoveryProgress{}, cloakroom.Because(cloakroom.ErrState, "this node knows no recovery of that ticket: give it the shares again")
	}
	if confirm {
		r.job.confirm()
	}
	return r.job.progress(), nil
}

// close ends a recovery and wipes the shares. The node's context is over, so none comes after.
func (r *recovering) close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.job.stop()
	if r.gathering != nil {
		r.gathering.Close()
	}
}
