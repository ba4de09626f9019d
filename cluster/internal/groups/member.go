package groups

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"sync/atomic"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/confirm"
	"cloakroom/cluster/internal/lease"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/replica"
	"cloakroom/cluster/wal"
)

// Member is one run of a local replica, with its state machine. A caller that loads it from its
// group while holding [Table.MembersMu] may use the state until it unlocks.
type Member struct {
	Self       replica.Identity
	Generation uint32 // generation of the replica's group
	WireID     []byte // Self.ID, for wire messages
	Replica    *replica.Replica
	Machine    local.Machine      // state machine of a shard; nil for the directory
	DirState   *directory.Machine // state machine of the directory; nil for a shard
	State      io.Closer          // frees the state's memory; may be nil
	Stream     io.Closer          // Raft transport; nil without a network
	Store      *wal.Store         // the log on disk; nil if the log is in memory

	voters atomic.Pointer[voterCache] // see Voters

	// Written is the index of the last applied entry, not counting the latest command that only advances the shard's time. It is
	// 0 after a snapshot was restored. See GrantIndex.
	Written atomic.Uint64

	// VoteIndex holds, by replica ID, the index that a replica must apply before this leader gives it a vote. Only the
	// goroutine that reconciles the group uses it.
	VoteIndex map[string]uint64

	Granted       lease.Table  // leases that it granted as the leader
	Lease         lease.Holder // the replica's own read lease
	PendingLeases atomic.Int32 // leases that it was granted, but cannot use until it has applied their index
	// BehindAt is the applied index at which one of those leases last expired unused, or nil.
	BehindAt atomic.Pointer[uint64]
	// The node that was last asked for this replica's lease, and the uptime then. Only the goroutine
	// that renews leases uses them.
	LeaseLeader  string
	LeaseAskedAt time.Duration
}

// voterCache holds the voters of one Raft configuration in the form that confirm rounds need.
type voterCache struct {
	latest *replica.Member // identifies the configuration, whose slice is replaced but never modified
	epoch  uint64          // epoch of the view that mapped replicas to nodes
	voters []confirm.Voter
}

// Voters returns the voters of m's latest configuration, and false if m is out of service. nodeOf
// returns the node of a replica according to the view at epoch. The result is cached and immutable.
func (m *Member) Voters(epoch uint64, nodeOf func(replica string) string) ([]confirm.Voter, bool) {
	_, members, err := m.Replica.Members()
	if err != nil {
		return nil, false
	}
	// The cache is not keyed by log index: a newer leader may put another configuration at that index.
	var latest *replica.Member
	if len(members) > 0 {
		latest = &members[0]
	}
	if e := m.voters.Load(); e != nil && e.latest == latest && e.epoch == epoch {
		return e.voters, true
	}
	e := &voterCache{latest: latest, epoch: epoch}
	for i := range members {
		if members[i].Voter {
			e.voters = append(e.voters, confirm.Voter{Replica: members[i].ID, Node: nodeOf(members[i].ID)})
		}
	}
	m.voters.Store(e)
	return e.voters, true
}

// InService reports whether the replica is neither parked nor closed.
func (m *Member) InService() bool {
	_, _, err := m.Replica.Members()
	return err == nil
}

// IsVoter reports whether m is a voter in its own latest configuration.
func (m *Member) IsVoter() bool {
	_, members, err := m.Replica.Members()
	return err == nil && slices.ContainsFunc(members, func(o replica.Member) bool { return o.ID == m.Self.ID && o.Voter })
}

// GrantIndex returns the index that the holder of a lease from m must apply first. Every
// acknowledged write is at or below it. The latest time command is left out: no caller waits for
// it, and its commit is not announced, so followers learn of it up to a second late. A lease
// that waited for it would be half over.
func (m *Member) GrantIndex() uint64 {
	if written := m.Written.Load(); written > 0 {
		return written
	}
	return m.Replica.AppliedIndex()
}

// Release closes the member's stream, state and store, but not its replica.
func (m *Member) Release() error {
	var errs []error
	for _, part := range []io.Closer{m.Stream, m.State} {
		if part != nil {
			errs = append(errs, part.Close())
		}
	}
	if m.Store != nil {
		errs = append(errs, m.Store.Close())
	}
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}

// RedirectIfDeposed wraps an error of m's replica in local.ErrNotLeader if the request had no effect
// because m no longer leads or is transferring its leadership.
func RedirectIfDeposed(m *Member, err error) error {
	if errors.Is(err, replica.ErrTransferring) || errors.Is(err, replica.ErrTermEnded) {
		return fmt.Errorf("%w: %w", local.ErrNotLeader, err) // m may accept entries again, and is then asked again
	}
	if !errors.Is(err, cloakroom.ErrUnavailable) || errors.Is(err, cloakroom.ErrOutcomeUnknown) || m.Replica.Leads() {
		return err
	}
	return fmt.Errorf("%w: %w", local.ErrNotLeader, err)
}
