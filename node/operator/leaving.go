package operator

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"cloakroom/internal/sysapi"
	"cloakroom/internal/wait"
	"cloakroom/node/audit"
)

// auditedCalls counts the audited calls in flight, and refuses new ones while the node ends its audit log.
type auditedCalls struct {
	running atomic.Int64 // a call counts itself before it reads refused, so RefuseAudited misses none
	refused atomic.Bool
}

// RefuseAudited makes the server refuse audited calls, apart from the removal of its own node. It waits up to timeout
// for those in flight, so that their outcomes reach the audit log before that ends.
func (s *Server) RefuseAudited(ctx context.Context, timeout time.Duration) {
	s.audited.refused.Store(true)
	wait.Until(ctx, timeout, func() bool { return s.audited.running.Load() == 0 })
}

// AcceptAudited undoes [Server.RefuseAudited].
func (s *Server) AcceptAudited() { s.audited.refused.Store(false) }

// removesOwnNode reports whether the call removes the node that serves it. That call waits for the end of the audit log.
func (x *exchange) removesOwnNode() bool {
	return x.call.Name == sysapi.NodesRemove.Name && x.call.Target == x.server.cfg.Node
}

// needsOpenLog reports whether the call may run only before the audit log has ended.
func (x *exchange) needsOpenLog() bool { return x.route.Audited && !x.removesOwnNode() }

// count adds the call to those for which [Server.RefuseAudited] waits.
func (x *exchange) count() {
	if x.needsOpenLog() {
		x.counted = true
		x.server.audited.running.Add(1)
	}
}

// uncount undoes count. A second call does nothing.
func (x *exchange) uncount() {
	if x.counted {
		x.counted = false
		x.server.audited.running.Add(-1)
	}
}

// checkLogOpen returns [audit.ErrEnded] for a call that the server refuses since [Server.RefuseAudited].
func (x *exchange) checkLogOpen() error {
	if x.needsOpenLog() && x.server.audited.refused.Load() {
		return audit.ErrEnded
	}
	return nil
}

// writeEntry writes an audit entry for the call. The node's own removal needs none after the end of the log, which
// shows that the removal was ordered.
func (x *exchange) writeEntry(ctx context.Context, outcome string) error {
	err := x.server.cfg.Authorizer.Record(ctx, &x.call, outcome)
	if errors.Is(err, audit.ErrEnded) && x.removesOwnNode() {
		return nil
	}
	return err
}
