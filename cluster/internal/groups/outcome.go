package groups

import (
	"context"
	"errors"
	"fmt"
	"time"

	"cloakroom"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/replica"
)

// These limit the wait for the outcome of an entry whose leader was deposed. That takes an
// election, possibly several on busy processors, and the next leader's first commit. A caller
// that wrote to a shard stops waiting earlier, at its own deadline. The short timeout applies
// where the wait blocks others: in the directory's proposer, and during shutdown.
const (
	OutcomeTimeout      = 30 * time.Second
	ShortOutcomeTimeout = 3 * time.Second
)

// AwaitOutcome waits for the outcome of an entry whose leader was deposed. It returns the entry's
// index and result if it was applied. local.ErrNotLeader means that another entry replaced it, so it
// can be sent to the next leader.
func AwaitOutcome(ctx context.Context, lost *replica.Undecided, timeout time.Duration) (uint64, any, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	index, answer, err := lost.Await(ctx)
	if err != nil && !errors.Is(err, cloakroom.ErrOutcomeUnknown) {
		err = fmt.Errorf("%w: %w", local.ErrNotLeader, err)
	}
	return index, answer, err
}
