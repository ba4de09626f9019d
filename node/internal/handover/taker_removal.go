package handover

import (
	"context"
	"math"
	"sync"
	"sync/atomic"

	"cloakroom/cluster/wire"
	"cloakroom/node/internal/membership"
)

// rejoinIfRemoved asks all members whether this node was removed, if it has a join token to come back with. A member
// that lacks the removal would hand the keys over, and the node would learn of its removal too late to use the token.
func (t *Taker) rejoinIfRemoved(ctx context.Context) error {
	if t.joiner.Joining() || !t.joiner.HasUnexpiredToken() {
		return nil
	}
	var removal atomic.Pointer[membership.Refusal]
	var asking sync.WaitGroup
	for _, addr := range t.book.Others() {
		asking.Go(func() { // ends with the timeout of askForRemoval
			if refusal := t.askForRemoval(ctx, addr); refusal != nil {
				removal.Store(refusal)
			}
		})
	}
	asking.Wait()
	if removal.Load() == nil {
		return nil
	}
	return t.handleRemoval(ctx, removal.Load())
}

// askForRemoval returns the refusal of the member at addr if it says that this node is no member, and otherwise nil.
// It asks for the keys with a seal epoch that no cluster has: every release then checks the membership, and gives no keys.
func (t *Taker) askForRemoval(ctx context.Context, addr string) *membership.Refusal {
	ctx, cancel := context.WithTimeout(ctx, membership.AnswerTimeout)
	defer cancel()
	req := wire.KeysRequest{
		Boot:      t.node.Folder.Node().Boot,
		SealEpoch: math.MaxUint64,
		Key:       make([]byte, wire.SealKeyBytes),
		Address:   t.node.Cluster.Addr(),
	}
	body, who, err := t.node.Cluster.AskAt(ctx, addr, wire.Keys, req.Append(nil))
	var reply wire.KeysReply
	if err != nil || reply.Decode(body) != nil || reply.Verdict != wire.UnknownNode {
		return nil
	}
	return &membership.Refusal{Verdict: reply.Verdict, By: who.Node, Text: reply.Text}
}
