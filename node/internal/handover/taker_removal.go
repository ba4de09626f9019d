package handover

import (
	"context"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom/cluster/wire"
	"cloakroom/node/internal/membership"
)

// furtherAnswersTimeout is how long rejoinIfRemoved waits for the other members once one has answered. A member that
// hangs must not delay a restart, because the cluster may have no majority meanwhile.
const furtherAnswersTimeout = 250 * time.Millisecond

// rejoinIfRemoved asks all members whether this node was removed, if it has a join token to come back with. A member
// that lacks the removal would hand the keys over, and the node would learn of its removal too late to use the token.
func (t *Taker) rejoinIfRemoved(ctx context.Context) error {
	if t.joiner.Joining() || !t.joiner.HasUnexpiredToken() {
		return nil
	}
	round, endRound := context.WithCancel(ctx)
	defer endRound()
	var removal atomic.Pointer[membership.Refusal]
	var asking sync.WaitGroup
	for _, addr := range t.book.Others() {
		asking.Go(func() { // ends with the round, or with the timeout of askForRemoval
			refusal, answered := t.askForRemoval(round, addr)
			if refusal != nil {
				removal.Store(refusal)
			}
			if answered {
				time.AfterFunc(furtherAnswersTimeout, endRound)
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
func (t *Taker) askForRemoval(ctx context.Context, addr string) (_ *membership.Refusal, answered bool) {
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
	if err != nil || reply.Decode(body) != nil {
		return nil, false
	}
	if reply.Verdict != wire.UnknownNode {
		return nil, true
	}
	return &membership.Refusal{Verdict: reply.Verdict, By: who.Node, Text: reply.Text}, true
}
