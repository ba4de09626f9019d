package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom"
	"cloakroom/internal/wait"
	"cloakroom/node/audit"
)

// retirement coordinates how an empty node stops serving before it is removed. After the removal the
// other nodes refuse its calls, so a request still in flight would fail, and its audit log would be out of reach.
type retirement struct {
	asked   chan chan struct{} // capacity 1; passes done to watchMembership
	refused error              // why the removal failed; set before Node.gone is closed
	ended   atomic.Bool        // the audit log has ended, so the API refuses every caller

	mu   sync.Mutex
	done chan struct{} // closed when the node may be removed; nil until somebody asks
}

// ask begins the retirement, unless it has begun. It returns a channel that is closed when the node may be removed.
func (r *retirement) ask() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.done == nil {
		r.done = make(chan struct{})
		r.asked <- r.done
	}
	return r.done
}

// reset lets the next call of ask begin another retirement.
func (r *retirement) reset() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.done = nil
}

// Gone returns a channel that is closed when the running node finds that the cluster has removed it.
// The node then serves no requests, and the caller should call Close.
func (n *Node) Gone() <-chan struct{} { return n.gone }

// WhyGone returns the reason why the channel of Gone was closed. Call it only after that.
func (n *Node) WhyGone() error {
	if n.cluster.Superseded() {
		return ErrSuperseded
	}
	if err := n.retirement.refused; err != nil {
		return fmt.Errorf("this node closed its API to be removed, and is still a member: start it again: %w", err)
	}
	return errors.New("this node was removed from the cluster")
}

// watchMembership stops serving as soon as the node learns of its removal, or is asked to retire.
// A removed node's replicas belong to no group, so its answers would soon be stale.
func (n *Node) watchMembership(ctx context.Context) {
	look := time.NewTicker(time.Second)
	defer look.Stop()
	retired := false
	for !retired && !n.cluster.Removed() {
		select {
		case done := <-n.retirement.asked:
			retired = n.retire(ctx, done)
			if ctx.Err() != nil {
				return
			}
		case <-n.cluster.ViewChanged():
		case <-look.C:
		case <-ctx.Done():
			return
		}
	}
	n.ready.Store(false)
	n.stage.Set(Removed)
	if n.retirement.refused == nil {
		level := slog.LevelError
		if retired {
			level = slog.LevelInfo
		}
		n.unsealer.NoteRemoval()
		n.cfg.Logger.Log(ctx, level, "this node was removed from the cluster, and ends", "node", n.cfg.Name)
	}
	for _, server := range n.servers() {
		server.DisableKeepAlives()
	}
	close(n.gone)
}

// awaitRetirement asks watchMembership to stop serving, and waits until it has.
func (n *Node) awaitRetirement(ctx context.Context) error {
	if n.folder == nil || n.Stage() != Ready {
		return nil
	}
	select {
	case <-n.retirement.ask():
	case <-n.gone:
	case <-n.ctx.Done():
	case <-ctx.Done():
		return ctx.Err()
	}
	return nil
}

const (
	// removalTimeout is how long a retired node waits for its removal before it proposes the removal itself.
	removalTimeout = 5 * time.Second
	// lastCallsTimeout is how long the end of the audit log waits for the operators' calls in flight.
	lastCallsTimeout = 2 * time.Second
)

// retire ends the audit log and hands it over, closes done, and waits for this node's removal. It reports whether
// the node must exit.
//
// A drained node first sends its callers elsewhere and closes its API, so it exits even if the removal is refused.
// Any other node can get a replica at any moment. It keeps its ports open, and serves again after a refusal.
func (n *Node) retire(ctx context.Context, done chan<- struct{}) (exits bool) {
	self, _ := n.cluster.Directory().Node(n.cfg.Name)
	drained := self.Emptying()
	if drained {
		n.closeAPIForRemoval(ctx)
	}
	n.endAuditLog(ctx)
	handedOver := n.unsealed.Load().trail.HandOverEnded(ctx)
	close(done)
	err := n.awaitRemoval(ctx, handedOver)
	if err != nil && !drained {
		n.cfg.Logger.Info("this node was not removed, and serves again", "reason", err)
		n.retirement.reset()
		n.resumeAuditLog()
		return false
	}
	n.retirement.refused = err
	return true
}

// closeAPIForRemoval sends callers elsewhere, and finishes their requests.
func (n *Node) closeAPIForRemoval(ctx context.Context) {
	n.cfg.Logger.Info("this node is about to be removed: callers are sent elsewhere, requests end")
	began := time.Now()
	n.Leave(n.cfg.Linger)
	_ = wait.For(ctx, n.cfg.RemovalDelay-time.Since(began)) // a node that stops need not wait
	if err := n.Shut(); err != nil {
		n.cfg.Logger.Warn("not all requests ended in time", "error", err)
	}
}

// endAuditLog ends the audit log, after which the node refuses every call that needs an entry.
func (n *Node) endAuditLog(ctx context.Context) {
	if n.operatorServer != nil {
		n.operatorServer.RefuseAudited(ctx, lastCallsTimeout)
	}
	n.retirement.ended.Store(true)
	n.unsealed.Load().trail.End()
}

// checkServing returns the error with which the API refuses every caller, or nil. A read asks other nodes before it writes
// its audit entry, and would wait for seconds once they refuse this node. So the end of the log is checked here too.
func (n *Node) checkServing() error {
	if err := n.Stage().Err(); err != nil {
		return err
	}
	if n.retirement.ended.Load() {
		return audit.ErrEnded
	}
	return nil
}

// resumeAuditLog undoes endAuditLog.
func (n *Node) resumeAuditLog() {
	n.audit.Resume()
	n.unsealed.Load().trail.ReportResumed()
	n.retirement.ended.Store(false)
	if n.operatorServer != nil {
		n.operatorServer.AcceptAudited()
	}
}

// awaitRemoval returns when this node is removed or ctx ends, or with the reason why the removal is refused. It proposes
// the removal itself if necessary, because the requesting node may have stopped or given up.
func (n *Node) awaitRemoval(ctx context.Context, handedOver bool) error {
	for !wait.Until(ctx, removalTimeout, n.cluster.Removed) && ctx.Err() == nil {
		if !handedOver { // the other nodes may have been out of reach
			handedOver = n.unsealed.Load().trail.HandOverEnded(ctx)
		}
		soon, cancel := context.WithTimeout(ctx, time.Second)
		err := n.cluster.Remove(soon, n.cfg.Name, false)
		cancel()
		if errors.Is(err, cloakroom.ErrConflict) {
			return err
		}
	}
	return nil
}
