package cluster

import (
	"errors"
	"fmt"
	"io"
	"sync/atomic"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/replica"
	"cloakroom/cluster/state"
)

// sealedMachine opens entries before its machine sees them.
type sealedMachine struct {
	Machine
	open              func(dst []byte, group, generation uint32, sealed []byte) ([]byte, error)
	group, generation uint32
	batch             []byte         // reused; Apply has one caller at a time
	lastTimeIndex     uint64         // index of the last time; 0: none since the state was taken over
	written           *atomic.Uint64 // see member.written
	wrote             *atomic.Bool   // see local.wrote
}

// Apply implements replica.Machine. An entry that can't be opened here may be
// opened by the others, so it stops this replica.
func (m *sealedMachine) Apply(index uint64, data []byte) (any, error) {
	batch, err := m.open(m.batch[:0], m.group, m.generation, data)
	if err != nil {
		return nil, fmt.Errorf("open batch: %w", err)
	}
	m.batch = batch
	if cap(m.batch) > 2*cloakroom.MaxEntryBytes {
		m.batch = nil
	}
	// Fresh for every entry: the proposer reads it while the next is applied.
	var results []command.Result
	if frame, err := command.OpenBatch(batch); err == nil {
		results = make([]command.Result, 0, frame.Len())
	}
	if results, err = m.Machine.Apply(index, batch, results); err != nil {
		return nil, err
	}
	if isTimeOnly(batch) {
		// A time counts when the next one has come: one that stopped would
		// leave what has expired visible.
		index, m.lastTimeIndex = m.lastTimeIndex, index
	} else {
		m.wrote.Store(true)
	}
	if index > m.written.Load() {
		m.written.Store(index)
	}
	return results, nil
}

// Restore implements replica.Machine. What the state was written by last is
// not known then.
func (m *sealedMachine) Restore(r io.Reader) error {
	m.lastTimeIndex = 0
	m.written.Store(0)
	return m.Machine.Restore(r)
}

// isTimeOnly reports whether a batch is one time command and nothing else.
func isTimeOnly(batch []byte) bool {
	frame, err := command.OpenBatch(batch)
	if err != nil || frame.Len() != 1 {
		return false
	}
	item, _ := frame.Next()
	return command.KindOf(item) == command.Time
}

// seedling is what a machine must be able to do for a shard to go on from it.
type seedableMachine interface {
	Machine
	io.Closer
	Stats() state.Stats
	Subject(cloakroom.Token) (command.SubjectRecord, bool)
	Bury(subject cloakroom.Token, mark command.SubjectRecord, fields []cloakroom.Token) error
	DropFields(subject cloakroom.Token, fields []cloakroom.Token) error
	Hold(subject cloakroom.Token) error
	Rebase(index uint64, schema uint32, now uint64)
}

// directoryMachine fits the directory to a replica.
type directoryMachine struct {
	*directory.Machine
	publish func(*directory.View)
	open    func(dst, sealed []byte) ([]byte, error)
	opened  []byte       // reused; Apply has one caller at a time
	broken  *atomic.Bool // for tests
}

func (m *directoryMachine) Apply(index uint64, data []byte) (any, error) {
	if m.broken.Load() {
		return nil, errors.New("broken on purpose")
	}
	opened, err := m.open(m.opened[:0], data)
	if err != nil {
		return nil, fmt.Errorf("open command: %w", err)
	}
	m.opened = opened
	result, err := m.ApplyKnown(index, opened)
	if err != nil {
		return nil, err
	}
	m.publish(m.Load())
	return result, nil
}

func (m *directoryMachine) Snapshot() (replica.View, error) { return m.Machine.Snapshot(), nil }

func (m *directoryMachine) Restore(r io.Reader) error {
	if err := m.Machine.Restore(r); err != nil {
		return err
	}
	m.publish(m.Load())
	return nil
}
