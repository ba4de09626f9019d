package cluster

import (
	"context"
	"time"
)

// timeStep is how often shard time moves, and how often everything that has
// no bell is looked at.
const timeStep = time.Second

// idleStep is how often the time of a shard moves that has its log on disk and no
// writes: each time is an fsync on every node that has the shard.
const idleStep = time.Minute

// stepTime bounds one step of looking after a group: an RPC, a commit.
const stepTime = 5 * time.Second

// askTime bounds a question to one node about one replica.
const askTime = time.Second

// attemptTime bounds one try of a read: a node that fell silent must not use
// up the time of a caller whom a new leader could answer.
const attemptTime = 1500 * time.Millisecond

const (
	// knockTime bounds one call to join: registering takes a few commits, and
	// before them all pings.
	knockTime = 5 * time.Second
	// shownTime is how long a node waits for its first view before it asks
	// again to be taken in.
	shownTime = 3 * time.Second
	// knockPause lies between two rounds over all seeds.
	knockPause = 100 * time.Millisecond
	// pings is how often a life that is registered is asked whether it lives, and pingTime how
	// long it has to say so each time. Only a life that is silent to all of them loses the
	// name: a busy machine stands still for a second.
	pings    = 3
	pingTime = 700 * time.Millisecond
)

const (
	// immediately asks for another look without a pause: a step was taken.
	immediately time.Duration = 0
	// catchUp is how often a replica that catches up is asked how far it is.
	catchUp = 20 * time.Millisecond
	// whenever asks for no look before the next change or tick.
	whenever = time.Hour
)

// margin is what an answer gets to travel back before the asker's deadline.
const margin = 10 * time.Millisecond

// early is ctx with a deadline a little before its own: an answer that comes
// too late is an unknown outcome, one that says "not in time" is not.
func early(ctx context.Context) (context.Context, context.CancelFunc) {
	at, limited := ctx.Deadline()
	if !limited {
		return context.WithCancel(ctx)
	}
	return context.WithDeadline(ctx, at.Add(-margin))
}
