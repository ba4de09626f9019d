package cluster

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"sync/atomic"
	"time"

	"cloakroom"
	"cloakroom/cluster/confirm"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/lease"
	"cloakroom/cluster/replica"
	"cloakroom/cluster/wal"
)

// member is one run of a local replica, with its state machine. A caller that loads it from its
// group while holding groups.membersMu may use the state until it unlocks.
type member struct {
	self       replica.Identity
	generation uint32 // of its group
	id         []byte // self.ID, for wire messages
	replica    *replica.Replica
	machine    Machine            // of a shard; nil for the directory
	dirState   *directory.Machine // of the directory; nil for a shard
	state      io.Closer          // frees the state's memory; may be nil
	stream     io.Closer          // Raft transport; nil without a network
	store      *wal.Store         // the log on disk; nil if the log is in memory

	broken atomic.Bool                // for tests: makes the directory's state machine fail
	voters atomic.Pointer[voterCache] // see monitor.votersOf

	// written is the index of the last applied entry, not counting the latest time command. It
	// is 0 after a snapshot was restored. See grantIndex.
	written atomic.Uint64

	table         lease.Table  // leases that it granted as the leader
	lease         lease.Holder // its own read lease
	pendingLeases atomic.Int32 // granted leases whose index it has yet to apply
	// The node that renewLeasesLoop last asked for this replica's lease, and the uptime then.
	leaseLeader  string
	leaseAskedAt time.Duration
}

// voterCache holds the voters of one Raft configuration in the form that confirm rounds need.
type voterCache struct {
	latest *replica.Member // identifies the configuration, whose slice is replaced but never modified
	epoch  uint64          // of the view that mapped replicas to nodes
	voters []confirm.Voter
}

// inService reports whether the replica is neither parked nor closed.
func (m *member) inService() bool {
	_, _, err := m.replica.Members()
	return err == nil
}

// isVoter reports whether m is a voter in its own latest configuration.
func (m *member) isVoter() bool {
	_, members, err := m.replica.Members()
	return err == nil && slices.ContainsFunc(members, func(o replica.Member) bool { return o.ID == m.self.ID && o.Voter })
}

// grantIndex returns the index that the holder of a lease from m must apply first. Every
// acknowledged write is at or below it. The latest time command is left out: no caller waits for
// it, and its commit is not announced, so followers learn of it up to a second late. A lease
// that waited for it would be half over.
func (m *member) grantIndex() uint64 {
	if written := m.written.Load(); written > 0 {
		return written
	}
	return m.replica.AppliedIndex()
}

// release closes the member's stream, state and store, but not its replica.
func (m *member) release() error {
	var errs []error
	for _, part := range []io.Closer{m.stream, m.state} {
		if part != nil {
			errs = append(errs, part.Close())
		}
	}
	if m.store != nil {
		errs = append(errs, m.store.Close())
	}
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}

// redirectIfDeposed wraps an error of m's replica in errNotLeader if the request had no effect
// because m no longer leads or is transferring its leadership.
func redirectIfDeposed(m *member, err error) error {
	if errors.Is(err, replica.ErrTransferring) {
		return fmt.Errorf("%w: %w", errNotLeader, err) // if the transfer fails, m accepts entries again
	}
	if !errors.Is(err, cloakroom.ErrUnavailable) || errors.Is(err, cloakroom.ErrOutcomeUnknown) || m.replica.Leads() {
		return err
	}
	return fmt.Errorf("%w: %w", errNotLeader, err)
}
