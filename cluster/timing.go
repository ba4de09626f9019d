package cluster

import (
	"context"
	"time"
)

// tickInterval is how often shard time moves, and how often everything that has
// no bell is looked at.
const tickInterval = time.Second

// idleTimeInterval is how often the time of a shard moves that has its log on disk and no
// writes: each time is an fsync on every node that has the shard.
const idleTimeInterval = time.Minute

// stepTimeout bounds one step of looking after a group: an RPC, a commit.
const stepTimeout = 5 * time.Second

// probeTimeout bounds a question to one node about one replica.
const probeTimeout = time.Second

// attemptTimeout bounds one try of a read: a node that fell silent must not use
// up the time of a caller whom a new leader could answer.
const attemptTimeout = 1500 * time.Millisecond

const (
	// joinTimeout bounds one call to join: registering takes a few commits, and
	// before them all pings.
	joinTimeout = 5 * time.Second
	// firstViewTimeout is how long a node waits for its first view before it asks
	// again to be taken in.
	firstViewTimeout = 3 * time.Second
	// joinRetryDelay lies between two rounds over all seeds.
	joinRetryDelay = 100 * time.Millisecond
	// pings is how often a life that is registered is asked whether it lives, and pingTimeout how
	// long it has to say so each time. Only a life that is silent to all of them loses the
	// name: a busy machine stands still for a second.
	pingAttempts = 3
	pingTimeout  = 700 * time.Millisecond
)

const (
	// immediately asks for another look without a pause: a step was taken.
	immediately time.Duration = 0
	// catchUpInterval is how often a replica that catches up is asked how far it is.
	catchUpInterval = 20 * time.Millisecond
	// whenever asks for no look before the next change or tick.
	onNextEvent = time.Hour
)

// margin is what an answer gets to travel back before the asker's deadline.
const replyMargin = 10 * time.Millisecond

// early is ctx with a deadline a little before its own: an answer that comes
// too late is an unknown outcome, one that says "not in time" is not.
func withReplyMargin(ctx context.Context) (context.Context, context.CancelFunc) {
	at, limited := ctx.Deadline()
	if !limited {
		return context.WithCancel(ctx)
	}
	return context.WithDeadline(ctx, at.Add(-replyMargin))
}
