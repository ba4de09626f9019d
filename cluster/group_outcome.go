package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"cloakroom"
	"cloakroom/cluster/replica"
)

// How long to wait to learn whether an entry was committed after its leader was deposed:
// that takes an election, a few tries where processors are busy, and word of what the next
// leader commits. A caller that wrote to a shard leaves earlier, at its deadline. Where
// the next one waits behind it, as at the desk, and when the node ends, the wait is brief.
const (
	outcomeTimeout      = 30 * time.Second
	shortOutcomeTimeout = 3 * time.Second
)

// awaitOutcome waits until it is known whether an entry whose leader was deposed was
// carried out, and returns its index and result if so. errNotLeader says that
// another entry took its place: it can be sent to the next leader.
func awaitOutcome(ctx context.Context, lost *replica.Undecided, timeout time.Duration) (uint64, any, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	index, answer, err := lost.Await(ctx)
	if err != nil && !errors.Is(err, cloakroom.ErrOutcomeUnknown) {
		err = fmt.Errorf("%w: %w", errNotLeader, err)
	}
	return index, answer, err
}
