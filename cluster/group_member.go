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

// member is one life of a local replica, with its state. A caller that finds it in its
// group while holding groups.reading may use the state until it unlocks.
type member struct {
	self       replica.Identity
	generation uint32 // of its group
	id         []byte // of self, for the wire
	replica    *replica.Replica
	machine    Machine            // of a shard; nil for the directory
	dirState   *directory.Machine // of the directory; nil for a shard
	state      io.Closer          // gives the state's memory back; nil: nothing to give
	stream     io.Closer          // nil: reaches nobody
	store      *wal.Store         // of its log; nil: in memory

	broken atomic.Bool                // for tests: a machine of the directory that fails
	voters atomic.Pointer[voterCache] // of its group while it leads

	// written is the index of the last entry applied, the last time apart; 0
	// after a snapshot was taken over. See grantIndex.
	written atomic.Uint64

	table         lease.Table  // what it granted while it led
	lease         lease.Holder // until when it may answer reads
	pendingLeases atomic.Int32 // grants that wait for their index
	// Of renewLeasesLoop: whom it asked last for a lease, and when.
	leaseLeader  string
	leaseAskedAt time.Duration
}

// electorate is the voters of one configuration, as rounds want them.
type voterCache struct {
	latest *replica.Member // first of the configuration, which is made anew, never changed
	epoch  uint64          // of the directory that named the nodes
	voters []confirm.Voter
}

// serves reports whether the replica is in service: not parked, not closed.
func (m *member) inService() bool {
	_, _, err := m.replica.Members()
	return err == nil
}

// votes reports whether m has a vote, as far as it knows.
func (m *member) isVoter() bool {
	_, members, err := m.replica.Members()
	return err == nil && slices.ContainsFunc(members, func(o replica.Member) bool { return o.ID == m.self.ID && o.Voter })
}

// grantIndex is the index of the lease that m grants: every acknowledged write is at or
// below it. The last time command is left out: no caller waits for it, and followers hear
// of it as much as a second late (its commit is not announced): a lease that waited for it
// would come with half of it gone.
func (m *member) grantIndex() uint64 {
	if written := m.written.Load(); written > 0 {
		return written
	}
	return m.replica.AppliedIndex()
}

// release gives back what a member holds beside its replica.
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

// moved turns an error of m's replica after which nothing was done, because m
// does not lead any more or is handing its lead over, into errNotLeader.
func redirectIfDeposed(m *member, err error) error {
	if errors.Is(err, replica.ErrTransferring) {
		return fmt.Errorf("%w: %w", errNotLeader, err) // it leads on if the transfer fails, and takes entries again
	}
	if !errors.Is(err, cloakroom.ErrUnavailable) || errors.Is(err, cloakroom.ErrOutcomeUnknown) || m.replica.Leads() {
		return err
	}
	return fmt.Errorf("%w: %w", errNotLeader, err)
}
