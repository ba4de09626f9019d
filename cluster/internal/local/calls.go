package local

import (
	"context"
	"errors"
	"fmt"
	"time"

	"cloakroom"
	"cloakroom/cluster/wire"
)

// StepTimeout limits one step of reconciling a group, such as an RPC or a commit.
const StepTimeout = 5 * time.Second

// ProbeTimeout limits a query to one node about one replica.
const ProbeTimeout = time.Second

// StateTimeout limits a request for a node's state.
const StateTimeout = time.Second

// AttemptTimeout limits one attempt of a read, so that a silent node does not use up the time in
// which a new leader could answer.
const AttemptTimeout = 1500 * time.Millisecond

const (
	// PingAttempts is how often a registered incarnation is pinged before a new one may replace it, and PingTimeout limits each
	// ping. It must miss all of them, because a busy machine can stall for a second.
	PingAttempts = 3
	PingTimeout  = 700 * time.Millisecond
)

// replyMargin is the time that a reply gets to reach the caller before the caller's deadline.
const replyMargin = 10 * time.Millisecond

// WithReplyMargin shortens the deadline of ctx by replyMargin, so that a timeout here can still be reported to the caller. The
// caller then knows that its request had no effect. If it timed out itself, the outcome would be unknown.
func WithReplyMargin(ctx context.Context) (context.Context, context.CancelFunc) {
	at, limited := ctx.Deadline()
	if !limited {
		return context.WithCancel(ctx)
	}
	return context.WithDeadline(ctx, at.Add(-replyMargin))
}

// ErrNotLeader means that the request did not reach a leader and had no effect, so it can be
// retried elsewhere. Callers outside the cluster see it as [cloakroom.ErrUnavailable].
var ErrNotLeader = fmt.Errorf("no leader here: %w", wire.ErrNotLeader)

// ErrClosing refuses new work during and after shutdown.
var ErrClosing = fmt.Errorf("closing: %w", cloakroom.ErrUnavailable)

// RedirectIfUnapplied wraps err in ErrNotLeader if it guarantees that the request had no effect
// and another node might succeed. The router then retries.
func RedirectIfUnapplied(err error) error {
	if errors.Is(err, cloakroom.ErrOutcomeUnknown) {
		return err
	}
	for _, nothingDone := range []error{cloakroom.ErrUnavailable, cloakroom.ErrStarting, cloakroom.ErrDenied} {
		if errors.Is(err, nothingDone) {
			return fmt.Errorf("%w: %w", ErrNotLeader, err)
		}
	}
	return err
}

// NotSettled returns the error of a wait, such as a barrier's, whose context ended first.
func NotSettled(why error) error {
	return fmt.Errorf("not settled in time: %w: %w", ErrNotLeader, why)
}
