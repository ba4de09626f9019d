package node

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom"
)

// catchUp remembers that a node has caught up since its start. The answer never turns
// back: a replica that moves later must not take the node out of a load balancer.
type catchUp struct {
	done   atomic.Bool
	asking sync.Mutex // anybody may probe, so only one probe at a time calls other nodes
}

// catchUpTime bounds the calls of one probe.
const catchUpTime = 3 * time.Second

// caughtUp returns nil once the replicas of this ready node have been up-to-date voters.
func (n *Node) caughtUp(ctx context.Context) error {
	if n.catchUp.done.Load() {
		return nil
	}
	if !n.catchUp.asking.TryLock() {
		return cloakroom.Because(cloakroom.ErrStarting, "this node is catching up")
	}
	defer n.catchUp.asking.Unlock()
	ctx, cancel := context.WithTimeout(ctx, catchUpTime)
	defer cancel()
	if reason := n.cluster.Lags(ctx); reason != "" {
		return cloakroom.Because(cloakroom.ErrStarting, "this node is catching up: "+reason)
	}
	n.catchUp.done.Store(true)
	return nil
}
