package replica

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"cloakroom"
)

// Member is one replica of a group.
type Member struct {
	Identity
	Voter bool // counts for elections and commits
}

// membership tracks the group's latest configuration and its index. A change of members must name the
// index of the configuration that it is based on, but raft v1.8.0's GetConfiguration always reports
// index 0. So membership watches the entries as they are stored and deleted.
type membership struct {
	changed func() // called without mu

	mu          sync.Mutex
	history     []configEntry // ascending; the last is the latest
	commitIndex uint64        // entries up to this index are committed
}

type configEntry struct {
	index   uint64
	members []Member
}

// keptConfigurations limits the history. Two would be enough, since at most one configuration in a log
// is uncommitted.
const keptConfigurations = 4

// configurationsIn decodes the configurations among entries that are about to be stored. Entries come
// from other nodes, so it turns raft's panic on a malformed configuration into an error.
func configurationsIn(logs []*raft.Log) (found []configEntry, err error) {
	defer func() {
		if recover() != nil {
			err = fmt.Errorf("store logs: configuration: %w", cloakroom.ErrMalformed)
		}
	}()
	for _, log := range logs {
		if log.Type == raft.LogConfiguration {
			found = append(found, configEntry{log.Index, membersOf(raft.DecodeConfiguration(log.Data))})
		}
	}
	return found, nil
}

// stored records configurations that were added to the log.
func (r *membership) stored(found []configEntry) {
	if len(found) == 0 {
		return
	}
	r.mu.Lock()
	r.history = append(r.history, found...)
	if over := len(r.history) - keptConfigurations; over > 0 {
		r.history = slices.Delete(r.history, 0, over)
	}
	r.mu.Unlock()
	r.changed()
}

// truncated drops the uncommitted configurations at index from and above, whose entries were deleted.
func (r *membership) truncated(from uint64) {
	r.mu.Lock()
	n := len(r.history)
	for n > 0 && r.history[n-1].index >= from && r.history[n-1].index > r.commitIndex {
		n--
	}
	gone := n < len(r.history)
	r.history = r.history[:n]
	r.mu.Unlock()
	if gone {
		r.changed()
	}
}

// committed records that entries up to index are committed.
func (r *membership) committed(index uint64) {
	r.mu.Lock()
	r.commitIndex = max(r.commitIndex, index)
	r.mu.Unlock()
	r.changed()
}

// installed replaces the configurations up to a snapshot's index by the snapshot's own. Later ones are
// kept, because raft may store new entries before installed is called. If they belong to a log that
// the snapshot replaces, raft deletes them, and truncated drops them.
func (r *membership) installed(meta *raft.SnapshotMeta) {
	r.mu.Lock()
	newer := slices.IndexFunc(r.history, func(k configEntry) bool { return k.index > meta.Index })
	if newer < 0 {
		newer = len(r.history)
	}
	base := configEntry{meta.ConfigurationIndex, membersOf(meta.Configuration)}
	r.history = slices.Replace(r.history, 0, newer, base)
	r.commitIndex = max(r.commitIndex, meta.Index)
	r.mu.Unlock()
	r.changed()
}

// latest returns the index and members of the newest configuration, or 0 and nil.
func (r *membership) latest() (uint64, []Member) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.history) == 0 {
		return 0, nil
	}
	last := r.history[len(r.history)-1]
	return last.index, last.members
}

func membersOf(config raft.Configuration) []Member {
	members := make([]Member, len(config.Servers))
	for i, s := range config.Servers {
		members[i] = Member{Identity{string(s.ID), string(s.Address)}, s.Suffrage == raft.Voter}
	}
	return members
}

func configuration(members []Member) (config raft.Configuration) {
	for _, m := range members {
		suffrage := raft.Nonvoter
		if m.Voter {
			suffrage = raft.Voter
		}
		config.Servers = append(config.Servers, raft.Server{
			Suffrage: suffrage, ID: raft.ServerID(m.ID), Address: raft.ServerAddress(m.Addr)})
	}
	return config
}

// Members returns the latest configuration in this replica's log, which need not be committed. It also
// returns the configuration's index, which a change of members must pass as prev. The index is 0 if no
// leader has contacted the replica yet. The caller must not modify the slice.
func (r *Replica) Members() (index uint64, members []Member, err error) {
	if err := r.stopped(); err != nil {
		return 0, nil, err
	}
	index, members = r.members.latest()
	return index, members, nil
}

// AddNonvoter adds a replica that receives the log but does not vote, and returns once the change is
// committed. prev is the index of the configuration that the change is based on.
//
// It returns the errors of [Replica.Apply], or [cloakroom.ErrConflict] if the members have changed since
// prev or one of them has the same ID or address. After ErrConflict nothing has happened; read the
// members again.
func (r *Replica) AddNonvoter(ctx context.Context, who Identity, prev uint64) error {
	return r.change(ctx, "add", prev, func(now []Member) error {
		if who.ID == "" || who.Addr == "" {
			return fmt.Errorf("identity is incomplete: %w", cloakroom.ErrMalformed)
		}
		if slices.ContainsFunc(now, func(m Member) bool { return m.ID == who.ID || m.Addr == who.Addr }) {
			return fmt.Errorf("is a member: %w", cloakroom.ErrConflict)
		}
		return nil
	}, func() raft.IndexFuture {
		return r.raft.AddNonvoter(raft.ServerID(who.ID), raft.ServerAddress(who.Addr), prev, enqueueTimeout)
	})
}

// Promote makes a non-voter a voter. raft does not wait for the replica to catch up, so the caller must
// ([Progress.CaughtUp]). prev and the errors are as for [Replica.AddNonvoter].
func (r *Replica) Promote(ctx context.Context, who Identity, prev uint64) error {
	return r.change(ctx, "promote", prev, func(now []Member) error {
		if !slices.Contains(now, Member{Identity: who}) {
			return fmt.Errorf("is no non-voter: %w", cloakroom.ErrConflict)
		}
		return nil
	}, func() raft.IndexFuture {
		future := r.raft.AddVoter(raft.ServerID(who.ID), raft.ServerAddress(who.Addr), prev, enqueueTimeout)
		r.awaitPromotion(future)
		return future
	})
}

// awaitPromotion waits for raft's response, and proposes an empty entry if that takes long. raft sends
// a promotion before it counts the new voter, and ignores an acknowledgement that arrives in between.
// If the majority needs that voter, only a further entry commits the promotion.
func (r *Replica) awaitPromotion(future raft.Future) {
	answered := make(chan struct{})
	r.running.Go(func() { // ends when raft responds, which Close makes it do
		_ = future.Error() // the caller reads it again
		close(answered)
	})
	timer := time.NewTimer(promotionNoopDelay)
	defer timer.Stop()
	select {
	case <-answered:
	case <-timer.C:
		r.ProposeNoop()
		<-answered
	}
}

// promotionNoopDelay is how long a promotion may stay uncommitted before an empty entry follows it.
const promotionNoopDelay = time.Second

// Remove removes a replica from the group, unless it is the last voter. A leader that removes itself
// steps down. prev and the errors are as for [Replica.AddNonvoter].
func (r *Replica) Remove(ctx context.Context, id string, prev uint64) error {
	return r.change(ctx, "remove", prev, func(now []Member) error {
		voters := 0
		found := false
		for _, m := range now {
			found = found || m.ID == id
			if m.Voter && m.ID != id {
				voters++
			}
		}
		if !found {
			return fmt.Errorf("is no member: %w", cloakroom.ErrConflict)
		}
		if voters == 0 {
			return fmt.Errorf("is the last voter: %w", cloakroom.ErrConflict)
		}
		return nil
	}, func() raft.IndexFuture {
		return r.raft.RemoveServer(raft.ServerID(id), prev, enqueueTimeout)
	})
}

// change proposes a new configuration. It first calls validate with the current members, and proposes
// nothing if that returns an error.
func (r *Replica) change(ctx context.Context, verb string, prev uint64,
	validate func([]Member) error, propose func() raft.IndexFuture) error {
	refused := func(err error) error { return fmt.Errorf("%s replica of %s: %w", verb, r.cfg.Group, err) }
	if err := r.beginRequest(ctx); err != nil {
		return refused(err)
	}
	if _, leads := r.Lead(); !leads {
		r.endRequest()
		return refused(fmt.Errorf("no leader: %w", cloakroom.ErrUnavailable))
	}
	index, now := r.members.latest()
	if prev == 0 || prev != index {
		r.endRequest()
		return refused(fmt.Errorf("members changed: %w", cloakroom.ErrConflict))
	}
	if err := validate(now); err != nil {
		r.endRequest()
		return refused(err)
	}
	err := r.await(ctx, propose)
	if err != nil {
		return refused(err)
	}
	return nil
}
