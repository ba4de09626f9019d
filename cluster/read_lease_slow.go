package cluster

import (
	"context"
	"maps"
	"sync"
	"time"

	"cloakroom/cluster/directory"
)

// A read replica that has delayed a barrier gets no lease for a while, so that it does not slow every erasure.
// LEASES.md has the rule.

const (
	// maxConfirmTime is how long a read replica may take to confirm an erasure that a majority has stored.
	maxConfirmTime = 200 * time.Millisecond
	// refusalTime is how long it gets no lease if it takes longer.
	refusalTime = 30 * time.Second
)

// slowReaders records the incarnations whose read replicas get no lease from this node. The zero value has none.
type slowReaders struct {
	mu    sync.Mutex
	until map[string]time.Duration // an uptime, by incarnation
}

// refuse begins or extends the refusal of an incarnation. It reports whether the refusal is new.
func (s *slowReaders) refuse(incarnation string, now time.Duration) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.until == nil {
		s.until = make(map[string]time.Duration)
	}
	maps.DeleteFunc(s.until, func(_ string, until time.Duration) bool { return until <= now })
	_, refused := s.until[incarnation]
	s.until[incarnation] = now + refusalTime
	return !refused
}

func (s *slowReaders) refused(incarnation string, now time.Duration) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return now < s.until[incarnation]
}

// readReplicaNode returns the node of the replica id of g, if that is a read replica.
func (rl *readLeases) readReplicaNode(g directory.GroupID, id string) (directory.NodeInfo, bool) {
	view := rl.local.Directory()
	if !view.IsReadReplica(g, id) {
		return directory.NodeInfo{}, false
	}
	_, r, _ := view.Replica(id)
	return view.Node(r.Node)
}

// refusesReadReplica reports whether the replica id of g is a read replica that gets no lease now.
func (rl *readLeases) refusesReadReplica(g directory.GroupID, id string) bool {
	node, isReader := rl.readReplicaNode(g, id)
	return isReader && rl.slowReaders.refused(node.Incarnation, rl.local.Uptime())
}

// pollReadReplica runs poll, a barrier's question to a read replica on node, and returns its result. The refusal begins
// during a slow poll, so that no further lease is granted meanwhile.
func (rl *readLeases) pollReadReplica(ctx context.Context, node *directory.NodeInfo, poll func(context.Context) bool) bool {
	soon, cancel := context.WithTimeout(ctx, maxConfirmTime)
	defer cancel()
	if poll(soon) {
		return true
	}
	if ctx.Err() != nil {
		return false // the caller has given up, or the lease has expired
	}
	if rl.slowReaders.refuse(node.Incarnation, rl.local.Uptime()) {
		rl.local.Logger.Info("the read replicas of a node have delayed an erasure, and get no lease for a while",
			"node", node.Name, "for", refusalTime.String())
	}
	return poll(ctx)
}
