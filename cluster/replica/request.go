package replica

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"cloakroom"
)

// beginRequest waits until no request to raft is pending, and excludes other requests until endRequest.
// It fails if the replica stops or ctx ends.
func (r *Replica) beginRequest(ctx context.Context) error {
	select {
	case r.inFlight <- struct{}{}:
	default:
		select {
		case r.inFlight <- struct{}{}:
		case <-r.halted:
			return r.stopped()
		case <-ctx.Done():
			return fmt.Errorf("busy: %w: %w", cloakroom.ErrUnavailable, ctx.Err())
		}
	}
	if err := r.stopped(); err != nil {
		r.endRequest()
		return err
	}
	return nil
}

func (r *Replica) endRequest() { <-r.inFlight }

// await calls propose and waits for raft's response. The caller must have called beginRequest; await calls
// endRequest when the response arrives. If ctx ends first, await returns an unknown outcome, and the
// request stays pending.
func (r *Replica) await(ctx context.Context, propose func() raft.IndexFuture) error {
	answer := make(chan error, 1)
	// The goroutine ends when raft responds, which Close makes it do (see drainRequests). Adding to r.running is safe: Close waits
	// on it only after it has taken inFlight, which this request holds.
	r.running.Go(func() {
		defer r.endRequest()
		err := propose().Error()
		r.noteTransferError(err)
		answer <- err
	})
	select {
	case err := <-answer:
		if err != nil {
			return fmt.Errorf("%w: %w", outcome(err), err)
		}
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", cloakroom.ErrOutcomeUnknown, ctx.Err())
	}
}

// closeGrace is how long Close waits for an entry in flight.
const closeGrace = time.Second

// drainRequests waits for the pending request, and never releases inFlight, so that no further request starts. raft may never
// respond if the followers do not accept the entry. So after closeGrace the replica is disconnected: a leader without a quorum
// steps down when its lease ends, and then responds.
func (r *Replica) drainRequests() {
	timer := time.NewTimer(closeGrace)
	defer timer.Stop()
	select {
	case r.inFlight <- struct{}{}:
		return
	case <-timer.C:
	}
	r.streams.disconnect()
	r.inFlight <- struct{}{}
}
