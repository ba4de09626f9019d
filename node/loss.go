package node

import (
	"context"
	"fmt"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/cluster/command"
	"cloakroom/node/operator"
)

// A loss must not look like an erasure. Until an operator has accepted it, a shard that may
// have lost subjects calls an id missing only if it has the mark of its erasure.

// errMayBeLost is the answer about every other id or source that such a shard does not know.
var errMayBeLost = cloakroom.Because(cloakroom.ErrUnavailable, "its shard has lost subjects, and this may be one of them: an operator has to accept the loss")

// errNoShard is why a node is not ready whose shards all stand still.
var errNoShard = cloakroom.Because(cloakroom.ErrUnavailable, "no shard has a majority")

// mayHaveLost reports whether the shard of a slot is such a one. It is asked after the read:
// the view of the request may be from before the loss.
func (n *Node) mayHaveLost(slot cloakroom.Slot) bool {
	view := n.cluster.Directory()
	return view.Shards[view.ShardOf(slot)].Loss != nil
}

// unknown returns the answer about an id of which the caller may know nothing.
func (n *Node) unknown(id cloakroom.Pseudonym) error {
	if n.mayHaveLost(n.records.Slot(id)) {
		return errMayBeLost
	}
	return cloakroom.ErrNotFound
}

// absence is the same for id i of a read whose last column holds the subject records.
func (n *Node) absence(r *read, i int) idState {
	if !n.mayHaveLost(r.slots[i]) {
		return absent
	}
	if s, err := command.DecodeSubject(r.record(i, r.columns-1)); err == nil && s.Erased && r.covers(s.Domain) {
		return absent
	}
	return unreachable
}

// AcceptLoss has shards call missing what they have lost.
func (d sideDoor) AcceptLoss(ctx context.Context, caller string, shards []cloakroom.ShardID, confirm bool) ([]operator.Loss, error) {
	losses, err := d.cluster.AcceptLoss(ctx, shards, confirm)
	for i := 0; confirm && i < len(losses); i++ {
		d.cfg.Logger.Warn("the loss of a shard was accepted", "shard", losses[i].Shard, "had", losses[i].Had, "kept", losses[i].Kept, "by", caller)
	}
	return lossesOf(losses), err
}

// Wiped takes an operator's word that the disk of a removed node is empty.
func (d sideDoor) Wiped(ctx context.Context, name string) error { return d.cluster.Wiped(ctx, name) }

func lossesOf(losses []cluster.Loss) []operator.Loss {
	list := make([]operator.Loss, len(losses))
	for i, l := range losses {
		list[i] = operator.Loss{Shard: int(l.Shard), Had: l.Had, Kept: l.Kept, Stopped: l.Stands}
	}
	return list
}

// lossLook lies between two looks for losses. A loss is logged at the second look, since a
// shard that is about to begin anew stands still for a moment.
const lossLook = 2 * time.Second

// watchLosses logs each loss once, until ctx ends.
func (n *Node) watchLosses(ctx context.Context) {
	ticker := time.NewTicker(lossLook)
	defer ticker.Stop()
	var before, told []cluster.Loss
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		now := n.cluster.Losses()
		lasting := slices.DeleteFunc(before, func(l cluster.Loss) bool { return !slices.Contains(now, l) })
		for _, l := range lasting {
			switch {
			case slices.Contains(told, l):
			case l.Stands:
				n.cfg.Logger.Error("a shard has lost its majority for good, and answers nothing", "shard", l.Shard, "had", l.Had,
					"next", "go on from a copy with 'cloakroom recover', or without one with 'cloakroom shards accept-loss'")
			default:
				n.cfg.Logger.Error("a shard may have lost subjects: ids and sources that it does not know are unavailable", "shard", l.Shard, "had", l.Had, "kept", l.Kept,
					"next", fmt.Sprintf("deposit them again under their ids if you can, then say 'cloakroom shards accept-loss %d'", l.Shard))
			}
		}
		before, told = now, lasting
	}
}
