package replica

import (
	"fmt"

	"cloakroom"
)

// park takes the replica out of service permanently, because its log, term or state cannot be trusted.
// raft would panic instead; this way the process and its other groups keep running. Only the first
// call has an effect.
func (r *Replica) park(reason error) {
	r.parkOnce.Do(func() {
		r.parked.Store(&reason)
		r.cfg.Logger.Error("a replica was taken out of service", "group", r.cfg.Group, "replica", r.cfg.Identity.ID, "error", reason)
		r.halt()
		r.changed.Notify()
		r.snapshot.Notify()
		r.fsm.applied.Notify()
		// Shut down in another goroutine: park is called from raft's own goroutines, and shutdownRaft
		// waits for those. Close waits for the new one.
		r.running.Go(r.shutdownParked)
	})
}

// halt wakes all waiters and tells the replica's background loops to end.
func (r *Replica) halt() { r.haltOnce.Do(func() { close(r.halted) }) }

// shutdownParked waits until start has returned, and then shuts raft down.
func (r *Replica) shutdownParked() {
	<-r.started
	if r.raft != nil {
		r.shutdownRaft()
	}
}

// Parked returns why the replica took itself out of service, or nil.
func (r *Replica) Parked() error {
	if reason := r.parked.Load(); reason != nil {
		return *reason
	}
	return nil
}

// InService reports whether the replica is neither parked nor closed. It costs a few nanoseconds.
// Call it after reading from the machine, and discard the result of the read if it returns false:
// a parked replica may have stopped halfway through an entry.
func (r *Replica) InService() bool {
	if r.parked.Load() != nil {
		return false
	}
	select {
	case <-r.halted:
		return false
	default:
		return true
	}
}

// stopped returns an error if the replica is parked or closed.
func (r *Replica) stopped() error {
	if reason := r.parked.Load(); reason != nil {
		return fmt.Errorf("replica of %s is parked: %w", r.cfg.Group, cloakroom.ErrUnavailable)
	}
	select {
	case <-r.halted:
		return fmt.Errorf("replica of %s is closed: %w", r.cfg.Group, cloakroom.ErrUnavailable)
	default:
		return nil
	}
}
