// Package unique keeps two people from getting the same value, even if they are in different shards.
//
// A writer does four things, in this order:
//
//  1. It stores a reservation for the value in the shard of its person.
//  2. It reads that value's reservations in all shards, and waits until those of other writers have ended.
//  3. It looks for a person who has the value.
//  4. It writes. The shard accepts the write only if the reservation is still there, and removes it.
//
// Of two writers, at least one sees the other's reservation in step 2. If that reservation ends with its write,
// step 3 finds the value. If it is removed instead, its write can never succeed. So any node can remove a
// reservation at any time, and correctness depends on no clock. [Acquire] does steps 1 to 3.
//
// A reservation and its write are in one shard. So steps 2 and 3 need their order only within each shard, and one
// call to each shard does both, unless it finds a rival or a person.
package unique

import (
	"context"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/internal/wait"
)

// ErrContended means that another writer wanted the same value. Nothing was written, and the caller can retry.
var ErrContended = cloakroom.Because(cloakroom.ErrUnavailable, "other writes keep competing for a unique value")

// Reservation is one writer's reservation in one shard.
type Reservation struct {
	Shard cloakroom.ShardID
	command.Reservation
}

// Candidate is one value that a writer wants for one person.
type Candidate struct {
	Reservation       // the reservation's id is drawn anew for this attempt
	Err         error // nil if the writer may go on to step 4

	held   bool          // the reservation was there at the last read
	rivals []Reservation // other writers' reservations from step 2 that have not ended
}

// Store gives access to the shards. Its reads must be linearizable, and it must never send a command twice.
type Store interface {
	// Reserve stores each candidate's reservation, unless its shard already has one for the record token. It sets a
	// candidate's Err if that fails or the outcome is unknown.
	Reserve(ctx context.Context, candidates []*Candidate)
	// Check is Reservations, and may also look for the values. free reports that each shard, after it had read its
	// reservations, had nobody with any of them. False says nothing.
	Check(ctx context.Context, candidates []*Candidate) (found [][]Reservation, free bool, err error)
	// Reservations returns, for each candidate, the reservations of its token in all shards.
	Reservations(ctx context.Context, candidates []*Candidate) ([][]Reservation, error)
	// Remove removes those of the reservations that are still there.
	Remove(ctx context.Context, reservations []Reservation) error
	// CheckHolders sets Err of each candidate whose value another person has.
	CheckHolders(ctx context.Context, candidates []*Candidate) error
}

// rivalTimeout is how long a writer waits for another writer before it removes that writer's reservation.
const rivalTimeout = 500 * time.Millisecond

// Acquire takes candidates with distinct tokens through steps 1 to 3, and sets their Err. The caller
// should remove the reservations that no write has ended.
func Acquire(ctx context.Context, store Store, candidates []*Candidate) {
	store.Reserve(ctx, candidates)
	candidates = slices.DeleteFunc(slices.Clone(candidates), func(c *Candidate) bool { return c.Err != nil })
	if len(candidates) == 0 {
		return
	}
	found, free, err := store.Check(ctx, candidates)
	if err == nil {
		err = endRivals(ctx, store, candidates, found)
	}
	if err == nil && !(free && uncontested(candidates, found)) {
		err = store.CheckHolders(ctx, candidates) // also for candidates that have lost: the winner may have written by now
	}
	for _, c := range candidates {
		switch {
		case c.Err != nil:
		case err != nil:
			c.Err = err
		case !c.held:
			c.Err = ErrContended
		}
	}
}

// uncontested reports whether each candidate has found its own reservation, and no other.
func uncontested(candidates []*Candidate, found [][]Reservation) bool {
	for i, c := range candidates {
		if !slices.Equal(found[i], []Reservation{c.Reservation}) {
			return false
		}
	}
	return true
}

// endRivals is step 2, whose first read has returned found. It ignores reservations that appear later, because their
// writers will see the reservations of candidates.
func endRivals(ctx context.Context, store Store, candidates []*Candidate, found [][]Reservation) (err error) {
	waiting := slices.Clone(candidates)
	for waited := time.Duration(0); ; {
		var remove []Reservation
		for i, c := range waiting {
			remove = c.updateRivals(remove, found[i], waited == 0, waited >= rivalTimeout)
		}
		if len(remove) > 0 {
			if err := store.Remove(ctx, remove); err != nil {
				return err
			}
		}
		waiting = slices.DeleteFunc(waiting, func(c *Candidate) bool { return len(c.rivals) == 0 })
		if len(waiting) == 0 {
			return nil
		}
		pause := waited/2 + time.Millisecond
		waited += pause
		if wait.For(ctx, pause) != nil {
			return ErrContended
		}
		if found, err = store.Reservations(ctx, waiting); err != nil {
			return err
		}
	}
}

// updateRivals updates c from the reservations that were found, and appends the rivals that must be removed to the list remove.
// The writer in the lower shard has priority, so two writers never wait for each other. first is true for the first read, and
// late for a read after rivalTimeout.
func (c *Candidate) updateRivals(remove, found []Reservation, first, late bool) []Reservation {
	c.held = slices.Contains(found, c.Reservation)
	if first {
		c.rivals = slices.Clone(found)
	}
	c.rivals = slices.DeleteFunc(c.rivals, func(r Reservation) bool {
		switch {
		case r == c.Reservation || !slices.Contains(found, r):
			return true
		case c.held && (late || r.Shard > c.Shard), late && r.Shard == c.Shard:
			remove = append(remove, r)
			return true
		}
		return late // the candidate has lost anyway
	})
	return remove
}
