package node

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// answerTimeout is how long a node that was ordered to seal itself waits for its reply to the operator to be sent.
	answerTimeout = 200 * time.Millisecond
	// wipeTimeout is the longest time from an order to seal until Config.Restart is called, even if stopping hangs.
	wipeTimeout = 3 * time.Second
)

// ending decides who stops the node: its owner with Close or Kill, or an order to seal.
type ending struct {
	by     atomic.Uint32 // 0, byOwner or bySeal
	sealed chan struct{} // closed when a seal has stopped the node
}

const (
	byOwner = iota + 1
	bySeal
)

// acquire is called by the node's owner, and reports whether it must stop the node. If an order to seal came first, acquire waits
// until that has stopped the node, and returns false.
func (e *ending) acquire() bool {
	if e.by.CompareAndSwap(0, byOwner) || e.by.Load() == byOwner {
		return true
	}
	<-e.sealed
	return false
}

func (n *Node) stopForSeal(answered context.Context) {
	n.restart(answered, answerTimeout, n.sealer.Encode)
}

// restart stops serving immediately. Once the context answered has ended, it waits up to linger for operator
// calls, wipes the keys and calls Config.Restart.
func (n *Node) restart(answered context.Context, linger time.Duration, order func() []byte) {
	restart := sync.OnceFunc(func() { n.cfg.Restart(order()) })
	late := time.AfterFunc(wipeTimeout, restart)
	n.ready.Store(false)
	for _, server := range n.servers() {
		server.Abort()
	}
	if !n.ending.by.CompareAndSwap(0, bySeal) {
		return // the owner is stopping the node already
	}
	context.AfterFunc(answered, func() {
		defer close(n.ending.sealed)
		n.closeOperatorServer(linger) // other calls are cut off
		if err := n.kill(); err != nil {
			n.cfg.Logger.Error("the node has not stopped cleanly", "error", err)
		}
		late.Stop()
		restart()
	})
}
