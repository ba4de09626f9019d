package cluster

import (
	"fmt"
	"sync"
	"sync/atomic"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/replica"
	"cloakroom/cluster/state"
)

// StateConfig configures the state machine of one shard.
type StateConfig = state.Config

// StateMachine creates the state machine of one shard, for [Config.Machine]. It takes ownership of
// cfg.Slab, and closes it with the machine or after an error.
func StateMachine(cfg StateConfig) (Machine, error) {
	m, err := state.New(cfg)
	if err != nil {
		if cfg.Slab != nil {
			cfg.Slab.Close()
		}
		return nil, err
	}
	return newStateMachine(m, cfg.Slab.Close), nil
}

func newStateMachine(m *state.Machine, free func()) stateMachine {
	s := stateMachine{Machine: m, users: new(atomic.Int32), free: free}
	s.unpin = s.Pin()
	return s
}

// stateMachine adapts state.Machine to [Machine].
type stateMachine struct {
	*state.Machine
	users *atomic.Int32 // counts the owner, and each call of Pin that has not been released
	unpin func()        // ends the owner's use
	free  func()        // closes the slab
}

// Pin keeps the machine's memory until unpin is called, even after Close. The machine must still be open.
func (m stateMachine) Pin() (unpin func()) {
	m.users.Add(1)
	return sync.OnceFunc(func() {
		if m.users.Add(-1) == 0 {
			m.free()
		}
	})
}

// Close implements [io.Closer]. The machine and its snapshots must no longer be in use, except under a pin.
func (m stateMachine) Close() error {
	m.unpin()
	return nil
}

// Snapshot implements [Machine]. It avoids returning a nil *state.View in a non-nil interface.
func (m stateMachine) Snapshot() (replica.View, error) {
	view, err := m.Machine.Snapshot()
	if err != nil {
		return nil, err
	}
	return view, nil
}

// Read implements [Machine].
func (m stateMachine) Read(tokens []cloakroom.RecordToken, spans []command.Span, dst *command.Records) {
	share := [1]state.ShardRead{{Machine: m.Machine, Tokens: tokens, Spans: spans}}
	state.ReadShares(share[:], dst, 0)
}

// Count returns the numbers of living subjects, of tombstones, and of all records, including fields.
func (m stateMachine) Count() (subjects, erased, records int) {
	stats := m.Stats()
	return stats.Subjects, stats.Erased, stats.Records
}

// CompactMemory runs [state.Machine.Compact] for each local replica. Only one call may run at a time.
func (c *Cluster) CompactMemory(yield func() bool) {
	for _, s := range c.groups.AllShards() {
		var m stateMachine
		c.groups.MembersMu.RLock()
		member := s.Member()
		if member != nil {
			m, _ = member.Machine.(stateMachine)
		}
		if m.Machine == nil {
			c.groups.MembersMu.RUnlock()
			continue
		}
		unpin := m.Pin() // the replica may stop meanwhile
		c.groups.MembersMu.RUnlock()
		m.Compact(func() bool { return yield() && s.Member() == member })
		unpin()
	}
}

// sweepableMachine is a Machine that supports [Cluster.Expired] and [Cluster.Living].
type sweepableMachine interface {
	Time() uint64
	Expired(after cloakroom.RecordToken, now uint32, limit int, dst []cloakroom.RecordToken) []cloakroom.RecordToken
	Living(after cloakroom.RecordToken, limit int, dst []cloakroom.RecordToken) []cloakroom.RecordToken
}

// Expired returns the record tokens of up to limit subjects that expire by the time before, in Unix
// seconds of shard time. The tokens are in order, and start after after. This node must lead the shard.
func (c *Cluster) Expired(shard cloakroom.ShardID, after cloakroom.RecordToken, before uint32, limit int) (tokens []cloakroom.RecordToken, err error) {
	err = c.sweep(shard, func(m sweepableMachine) { tokens = m.Expired(after, before, limit, nil) })
	return tokens, err
}

// Living returns the record tokens of up to limit living subjects. The tokens are in order, and
// start after after. This node must lead the shard.
func (c *Cluster) Living(shard cloakroom.ShardID, after cloakroom.RecordToken, limit int) (tokens []cloakroom.RecordToken, err error) {
	err = c.sweep(shard, func(m sweepableMachine) { tokens = m.Living(after, limit, nil) })
	return tokens, err
}

// sweep calls look with the state machine of a shard that this node leads.
func (c *Cluster) sweep(shard cloakroom.ShardID, look func(sweepableMachine)) error {
	s, err := c.groups.Shard(shard)
	if err != nil {
		return err
	}
	c.groups.MembersMu.RLock()
	defer c.groups.MembersMu.RUnlock()
	member, _ := s.Lead()
	if member == nil {
		return fmt.Errorf("sweep shard %d: %w", shard, local.ErrNotLeader)
	}
	m, ok := member.Machine.(sweepableMachine)
	if !ok {
		return fmt.Errorf("sweep shard %d: its machine knows no expiry", shard)
	}
	look(m)
	return nil
}

// ShardTime returns the shard time of the local replica in Unix milliseconds, or 0 if there is no
// local replica.
func (c *Cluster) ShardTime(shard cloakroom.ShardID) uint64 {
	s, err := c.groups.Shard(shard)
	if err != nil {
		return 0
	}
	c.groups.MembersMu.RLock()
	defer c.groups.MembersMu.RUnlock()
	if member := s.Member(); member != nil {
		if m, ok := member.Machine.(sweepableMachine); ok {
			return m.Time()
		}
	}
	return 0
}

// ReadTime returns the time by which local reads hide expired values, in Unix milliseconds.
// In an idle shard it is ahead of [Cluster.ShardTime].
func (c *Cluster) ReadTime(shard cloakroom.ShardID) uint64 {
	return max(c.ShardTime(shard), uint64(c.reader.agreedTime()))
}

// Leads reports whether this node leads the shard. The leader does the shard's background work,
// such as wiping expired values.
func (c *Cluster) Leads(id cloakroom.ShardID) bool {
	s, err := c.groups.Shard(id)
	if err != nil {
		return false
	}
	m, _ := s.Lead()
	return m != nil
}

// Generation returns a shard's generation, or 0 if the shard is not known.
func (c *Cluster) Generation(id cloakroom.ShardID) uint32 {
	s, err := c.groups.Shard(id)
	if err != nil {
		return 0
	}
	return s.Generation.Load()
}

// ShardDown reports whether a shard has had no leader for longer than an election takes, as
// far as this node knows. Waiting for such a shard is of no use.
func (c *Cluster) ShardDown(id cloakroom.ShardID) bool {
	s, err := c.groups.Shard(id)
	return err == nil && c.net.Router.Down(s.Group)
}
