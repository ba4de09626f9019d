package cluster

import (
	"fmt"

	"cloakroom"
	"cloakroom/cluster/command"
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
	return stateMachine{m, cfg.Slab.Close}, nil
}

// stateMachine adapts state.Machine to [Machine].
type stateMachine struct {
	*state.Machine
	free func() // closes the slab
}

// Close implements [io.Closer]. The machine and its snapshots must no longer be in use.
func (m stateMachine) Close() error {
	m.free()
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
func (m stateMachine) Read(tokens []cloakroom.Token, spans []command.Span, dst *command.Records) {
	share := [1]state.Share{{Machine: m.Machine, Tokens: tokens, Spans: spans}}
	state.ReadShares(share[:], dst, 0)
}

// Count returns the numbers of living subjects, of erasure marks, and of all records, including fields.
func (m stateMachine) Count() (subjects, erased, records int) {
	stats := m.Stats()
	return stats.Subjects, stats.Erased, stats.Records
}

// sweepableMachine is a Machine that supports [Cluster.Expired] and [Cluster.Living].
type sweepableMachine interface {
	Time() uint64
	Expired(after cloakroom.Token, now uint32, limit int, dst []cloakroom.Token) []cloakroom.Token
	Living(after cloakroom.Token, limit int, dst []cloakroom.Token) []cloakroom.Token
}

// Expired returns the storage tokens of up to limit subjects that expire at or before before, in Unix
// seconds of shard time. The tokens are in order, and start after after. This node must lead the shard.
func (gs *groups) Expired(shard cloakroom.ShardID, after cloakroom.Token, before uint32, limit int) (tokens []cloakroom.Token, err error) {
	err = gs.sweep(shard, func(m sweepableMachine) { tokens = m.Expired(after, before, limit, nil) })
	return tokens, err
}

// Living returns the storage tokens of up to limit living subjects. The tokens are in order, and
// start after after. This node must lead the shard.
func (gs *groups) Living(shard cloakroom.ShardID, after cloakroom.Token, limit int) (tokens []cloakroom.Token, err error) {
	err = gs.sweep(shard, func(m sweepableMachine) { tokens = m.Living(after, limit, nil) })
	return tokens, err
}

// sweep calls look with the state machine of a shard that this node leads.
func (gs *groups) sweep(shard cloakroom.ShardID, look func(sweepableMachine)) error {
	s, err := gs.shard(shard)
	if err != nil {
		return err
	}
	gs.membersMu.RLock()
	defer gs.membersMu.RUnlock()
	member, _ := s.lead()
	if member == nil {
		return fmt.Errorf("sweep shard %d: %w", shard, errNotLeader)
	}
	m, ok := member.machine.(sweepableMachine)
	if !ok {
		return fmt.Errorf("sweep shard %d: its machine knows no expiry", shard)
	}
	look(m)
	return nil
}

// ShardTime returns the shard time of the local replica in Unix milliseconds, or 0 if there is no
// local replica.
func (gs *groups) ShardTime(shard cloakroom.ShardID) uint64 {
	s, err := gs.shard(shard)
	if err != nil {
		return 0
	}
	gs.membersMu.RLock()
	defer gs.membersMu.RUnlock()
	if member := s.member.Load(); member != nil {
		if m, ok := member.machine.(sweepableMachine); ok {
			return m.Time()
		}
	}
	return 0
}

// ReadTime returns the time by which local reads hide expired values, in Unix milliseconds.
// In an idle shard it is ahead of [Cluster.ShardTime].
func (rd *reader) ReadTime(shard cloakroom.ShardID) uint64 {
	return max(rd.ShardTime(shard), uint64(rd.agreedTime()))
}
