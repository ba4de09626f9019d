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

// State is what a node says of itself when it is asked.
type State struct {
	Version string // of its program
	Level   uint32 // the newest that its program knows
	Room    uint64 // bytes that are free in its folder; math.MaxUint64: not known
	// Memory is how many bytes of records deposits may still bring to it, and Limit
	// what it has for records; 0: not known.
	Memory, Limit int64
	Warnings      []Warning
}

// Warning is something on a node that a person should put right.
type Warning = wire.Warning

func (mo *monitor) warnings() []Warning {
	if mo.cfg.Warnings == nil {
		return mo.failureWarnings()
	}
	return append(mo.failureWarnings(), mo.cfg.Warnings()...)
}

// OwnState returns what this node tells others about itself.
func (mo *monitor) OwnState() State {
	s, _ := mo.state(context.Background(), mo.cfg.Node)
	return s
}

// stateTimeout is how long a node has to say how it is.
const stateTimeout = time.Second

// States asks all nodes that take part how they are, and returns what each says that
// answers, by its name.
func (mo *monitor) States(ctx context.Context) map[string]State {
	ctx, cancel := context.WithTimeout(ctx, stateTimeout)
	defer cancel()
	nodes := mo.Directory().Nodes
	all := make(map[string]State, len(nodes))
	var mu sync.Mutex
	var asked sync.WaitGroup
	for i := range nodes {
		if !nodes[i].Seated() {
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
		return ready.Refusal, s.Room
	}
	return ready.Refusal, math.MaxUint64
}

// state asks one node. false: it does not answer.
func (mo *monitor) state(ctx context.Context, node string) (s State, ok bool) {
	if node == mo.cfg.Node {
		free, limit := mo.cfg.RecordMemory()
		return State{Version: mo.cfg.Version, Level: directory.Level, Room: mo.freeDisk(), Memory: max(free-mo.tracker.reserve(limit), 0), Limit: limit,
			Warnings: mo.warnings()}, true
	}
	if mo.alone() {
		return s, false
	}
	var reply wire.StateReply
	err := mo.net.invoke(ctx, node, wire.State, (&wire.StateRequest{}).Append(nil), &reply)
	if errors.Is(err, cloakroom.ErrMalformed) || errors.Is(err, cloakroom.ErrDenied) { // an earlier release
		level, unknown := decodeLevelReply(mo.net.Call(ctx, node, uint8(wire.Level), (&wire.LevelRequest{}).Append(nil)))
		reply, err = wire.StateReply{Level: level.Level, Version: level.Version, Room: math.MaxUint64}, unknown
	}
	if err != nil {
		return s, false
	}
	s = State{Version: reply.Version, Level: reply.Level, Room: reply.Room, Warnings: reply.Warnings}
	s.Memory, s.Limit = mo.tracker.memoryOf(node)
	return s, true
}

// serveState says how this node is.
func (mo *monitor) serveState(body []byte) ([]byte, error) {
	var req wire.StateRequest
	if err := req.Decode(body); err != nil {
		return nil, err
	}
	return (&wire.StateReply{Level: directory.Level, Room: mo.freeDisk(), Version: mo.cfg.Version, Warnings: mo.warnings()}).Append(nil), nil
}

// checkLeaderDisk says whether a node that leads the directory and did not take a change
// has too little room for it, nil if it is not that. An earlier release does not say.
func (mo *monitor) checkLeaderDisk(ctx context.Context, node string) error {
	ctx, cancel := context.WithTimeout(ctx, stateTimeout)
	defer cancel()
	if s, ok := mo.state(ctx, node); ok && s.Room < wal.DefaultFloor {
		return diskFullError(node, s.Room)
	}
	return nil
}

// decodeLevelReply asks a node which level it knows, and reads its answer. The first
// release does not know the question, and says so.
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
