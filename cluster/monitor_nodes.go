package cluster

import (
	"context"
	"errors"
	"math"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/wal"
	"cloakroom/cluster/wire"
)

// State is a node's report about itself.
type State struct {
	Version  string // of its program
	Level    uint32 // the highest cluster level that its program knows
	FreeDisk uint64 // free bytes in its folder; math.MaxUint64 if unknown
	// Memory is the record memory that deposits may still use on the node, and Limit is its total
	// record memory, in bytes. Both are 0 if unknown.
	Memory, Limit int64
	Warnings      []Warning
}

// Warning is a problem on a node that an operator should fix.
type Warning = wire.Warning

func (mo *monitor) warnings() []Warning {
	if mo.cfg.Warnings == nil {
		return mo.failureWarnings()
	}
	return append(mo.failureWarnings(), mo.cfg.Warnings()...)
}

// OwnState returns this node's State.
func (mo *monitor) OwnState() State {
	s, _ := mo.state(context.Background(), mo.cfg.Node)
	return s
}

// stateTimeout limits a request for a node's state.
const stateTimeout = time.Second

// States returns the State of every active node that answers, by node name.
func (mo *monitor) States(ctx context.Context) map[string]State {
	ctx, cancel := context.WithTimeout(ctx, stateTimeout)
	defer cancel()
	nodes := mo.Directory().Nodes
	all := make(map[string]State, len(nodes))
	var mu sync.Mutex
	var asked sync.WaitGroup
	for i := range nodes {
		if !nodes[i].Active() {
			continue
		}
		asked.Go(func() { // ends with ctx
			if state, ok := mo.state(ctx, nodes[i].Name); ok {
				mu.Lock()
				defer mu.Unlock()
				all[nodes[i].Name] = state
			}
		})
	}
	asked.Wait()
	return all
}

// Ability asks a node for the problem type with which it refuses requests, and for the free
// bytes on its disk. If it does not say, they are "" and math.MaxUint64.
func (mo *monitor) Ability(ctx context.Context, node string) (refusal string, freeDisk uint64) {
	ready, _ := mo.askReady(ctx, node)
	ctx, cancel := context.WithTimeout(ctx, stateTimeout)
	defer cancel()
	if s, ok := mo.state(ctx, node); ok {
		return ready.Refusal, s.FreeDisk
	}
	return ready.Refusal, math.MaxUint64
}

// state returns the State of one node, and false if the node does not answer.
func (mo *monitor) state(ctx context.Context, node string) (s State, ok bool) {
	if node == mo.cfg.Node {
		free, limit := mo.cfg.RecordMemory()
		return State{Version: mo.cfg.Version, Level: directory.Level, FreeDisk: mo.freeDisk(), Memory: max(free-mo.tracker.reserve(limit), 0), Limit: limit,
			Warnings: mo.warnings()}, true
	}
	if mo.alone() {
		return s, false
	}
	var reply wire.StateReply
	err := mo.net.invoke(ctx, node, wire.State, (&wire.StateRequest{}).Append(nil), &reply)
	if errors.Is(err, cloakroom.ErrMalformed) || errors.Is(err, cloakroom.ErrDenied) { // an earlier release
		level, unknown := decodeLevelReply(mo.net.Call(ctx, node, uint8(wire.Level), (&wire.LevelRequest{}).Append(nil)))
		reply, err = wire.StateReply{Level: level.Level, Version: level.Version, FreeDisk: math.MaxUint64}, unknown
	}
	if err != nil {
		return s, false
	}
	s = State{Version: reply.Version, Level: reply.Level, FreeDisk: reply.FreeDisk, Warnings: reply.Warnings}
	s.Memory, s.Limit = mo.tracker.memoryOf(node)
	return s, true
}

// serveState returns this node's state to another node.
func (mo *monitor) serveState(body []byte) ([]byte, error) {
	var req wire.StateRequest
	if err := req.Decode(body); err != nil {
		return nil, err
	}
	return (&wire.StateReply{Level: directory.Level, FreeDisk: mo.freeDisk(), Version: mo.cfg.Version, Warnings: mo.warnings()}).Append(nil), nil
}

// checkLeaderDisk is called after the directory's leader, node, has refused a change. It returns
// errDiskFull if that node's disk is nearly full. An earlier release does not report its free space.
func (mo *monitor) checkLeaderDisk(ctx context.Context, node string) error {
	ctx, cancel := context.WithTimeout(ctx, stateTimeout)
	defer cancel()
	if s, ok := mo.state(ctx, node); ok && s.FreeDisk < wal.DefaultFloor {
		return diskFullError(node, s.FreeDisk)
	}
	return nil
}

// decodeLevelReply decodes the result of a wire.Level call. The first release refuses that call,
// which counts as cluster level 0.
func decodeLevelReply(body []byte, err error) (wire.LevelReply, error) {
	var reply wire.LevelReply
	switch {
	case err == nil:
		err = reply.Decode(body)
	case errors.Is(err, cloakroom.ErrMalformed), errors.Is(err, cloakroom.ErrDenied):
		return wire.LevelReply{Version: "the first release"}, nil
	}
	return reply, err
}
