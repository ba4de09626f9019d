package dirclient

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
)

// An offered erasure is one for which no caller waits. Such erasures have their own queue and their own commands, so
// they neither delay nor fail the others. They get no room in the second half of the ledger.

var errHalfFull = errors.New("the ledger is half full")

// OfferErasure queues e for the ledger, and returns at once. It drops e if the queue is full.
func (dc *Client) OfferErasure(e directory.Erasure) {
	e.Fields = slices.Sorted(slices.Values(e.Fields))
	if err := dc.offered.push(&pendingErasure{erasure: e, done: make(chan struct{})}); err != nil {
		dc.droppedOffers.Add(1)
	}
}

// RecordOffersLoop records the offered erasures, one batch at a time, until the cluster closes.
func (dc *Client) RecordOffersLoop() {
	defer dc.offered.close()
	var quietUntil time.Duration
	for {
		select {
		case <-dc.offered.wake:
		case <-dc.local.Ctx.Done():
			return
		}
		for p := dc.offered.nextBatch(dc.local.Ctx); p != nil; p = dc.offered.nextBatch(dc.local.Ctx) {
			err := dc.recordOffers(p.ctx, p.erasures)
			p.cancel()
			if err != nil {
				dc.droppedOffers.Add(int64(len(p.erasures)))
			}
			if dc.droppedOffers.Load() > 0 && dc.local.Uptime() >= quietUntil {
				quietUntil = dc.local.Uptime() + time.Minute
				dc.local.Config.Logger.Warn("the ledger lacks erasures of provisional people's fields, so a restore may undo them",
					"count", dc.droppedOffers.Swap(0), "error", cmp.Or(err, cloakroom.ErrOverloaded))
			}
		}
	}
}

// recordOffers adds offered erasures to the ledger. It waits for as long as the directory has no leader.
func (dc *Client) recordOffers(ctx context.Context, list []*pendingErasure) error {
	member := dc.groups.Dir.Member()
	if member == nil {
		return cloakroom.ErrStarting
	}
	room := member.DirState.ErasureLimit() - member.DirState.ErasureCount()
	list, err := acceptableOffers(dc.local.Directory(), room, list)
	if len(list) == 0 {
		return err
	}
	return dc.recordBatch(ctx, list)
}

// acceptableOffers returns the offered erasures that a ledger with room for that many more rows takes. It leaves out
// those from before a recovery of their shard, for which the directory would refuse the whole command.
func acceptableOffers(v *directory.View, room int, list []*pendingErasure) ([]*pendingErasure, error) {
	if room <= v.LedgerLimit()/2 {
		return nil, errHalfFull
	}
	outdated := func(n *pendingErasure) bool { return n.erasure.Generation < v.Shards[n.erasure.Shard].Generation }
	return slices.DeleteFunc(slices.Clone(list), outdated), nil
}
