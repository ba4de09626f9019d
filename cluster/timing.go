package cluster

import (
	"context"
	"time"
)

// tickInterval is the length of a tick: how often shard time advances and periodic checks run.
const tickInterval = time.Second

// idleTimeInterval is how often the time of an idle shard on disk advances. Each time command
// costs an fsync on every replica.
const idleTimeInterval = time.Minute

// stepTimeout limits one step of reconciling a group, such as an RPC or a commit.
const stepTimeout = 5 * time.Second

// probeTimeout limits a query to one node about one replica.
const probeTimeout = time.Second

// attemptTimeout limits one attempt of a read, so that a silent node does not use up the time in
// which a new leader could answer.
const attemptTimeout = 1500 * time.Millisecond

const (
	// joinTimeout limits one join request. Registering takes up to pingAttempts pings and a few commits.
	joinTimeout = 5 * time.Second
	// firstViewTimeout is how long a joiner waits for its first view before it repeats its request.
	firstViewTimeout = 3 * time.Second
	// joinRetryDelay is the pause between two passes over all seeds.
	joinRetryDelay = 100 * time.Millisecond
	// pingAttempts is how often a registered incarnation is pinged, and pingTimeout limits each ping.
	// It loses its node's name only if it misses all of them: a busy machine can stall for a second.
	pingAttempts = 3
	pingTimeout  = 700 * time.Millisecond
)

const (
	// immediately requests the next reconcile pass without a pause, because a step was taken.
	immediately time.Duration = 0
	// catchUpInterval is how often a replica that is catching up is asked for its position.
	catchUpInterval = 20 * time.Millisecond
	// onNextEvent requests no pass before the next change or tick.
	onNextEvent = time.Hour
)

// replyMargin is the time that a reply gets to reach the caller before the caller's deadline.
const replyMargin = 10 * time.Millisecond

// withReplyMargin shortens the deadline of ctx by replyMargin. The caller then learns that its
// request timed out without effect, where a late reply would mean an unknown outcome.
func withReplyMargin(ctx context.Context) (context.Context, context.CancelFunc) {
	at, limited := ctx.Deadline()
	if !limited {
		return context.WithCancel(ctx)
	}
	return context.WithDeadline(ctx, at.Add(-replyMargin))
}
