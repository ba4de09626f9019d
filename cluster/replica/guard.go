package replica

import (
	"errors"
	"fmt"
	"runtime"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// guard protects the process from failures of a store. raft panics if it cannot write its term or
// read a committed entry. A guard parks the replica instead, and ends the calling goroutine wherever
// returning the error would make raft panic.
type guard struct {
	park func(error)
	live atomic.Bool // NewRaft has returned, so the callers are raft's own goroutines
}

// try runs f and turns a panic into an error. Every error but "not found", "full"
// and "stalled" parks the replica.
func (g *guard) try(what string, f func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%s: store panicked: %v", what, p)
		}
		if err != nil && err != raft.ErrLogNotFound && err.Error() != errNotFound.Error() && !errors.Is(err, errLogFull) && err != errDiskStalled {
			g.park(err)
		}
	}()
	return f()
}

// must is like try, for calls whose failure makes raft panic. It ends the goroutine with Goexit instead.
// That runs raft's deferred calls, which respond to the requests in flight.
func (g *guard) must(what string, f func() error) error {
	err := g.try(what, f)
	if err != nil && err != raft.ErrLogNotFound && g.live.Load() {
		runtime.Goexit()
	}
	return err
}

// guardedLog is a LogStore behind a guard.
type guardedLog struct {
	*guard
	store     raft.LogStore
	members   *membership
	gaps      *gapDetector
	proposals *proposals
	before    func() // if not nil, called before entries are stored
}

// IsMonotonic tells raft that indexes have no gaps here.
func (s *guardedLog) IsMonotonic() bool { return true }

func (s *guardedLog) FirstIndex() (n uint64, err error) {
	err = s.try("first index", func() error { n, err = s.store.FirstIndex(); return err })
	return n, err
}

func (s *guardedLog) LastIndex() (n uint64, err error) {
	err = s.try("last index", func() error { n, err = s.store.LastIndex(); return err })
	return n, err
}

func (s *guardedLog) GetLog(index uint64, log *raft.Log) error {
	return s.must("get log", func() error {
		err := s.store.GetLog(index, log)
		if err == raft.ErrLogNotFound {
			return s.gaps.missing(index)
		}
		return err
	})
}

func (s *guardedLog) StoreLog(log *raft.Log) error { return s.StoreLogs([]*raft.Log{log}) }

func (s *guardedLog) StoreLogs(logs []*raft.Log) error {
	found, err := configurationsIn(logs)
	if err != nil {
		return err // the sender's fault, no reason to park
	}
	if s.proposals.outdated(logs) {
		return ErrTermEnded // raft answers all these entries with it, and steps down
	}
	if s.before != nil {
		s.before()
	}
	err = s.try("store logs", func() error { return s.store.StoreLogs(logs) })
	if err == nil {
		s.members.stored(found)
		s.gaps.stored.Add(1)
		s.proposals.stored(logs)
	}
	return err
}

func (s *guardedLog) DeleteRange(min, max uint64) error {
	last, _ := s.store.LastIndex()
	err := s.try("delete logs", func() error { return s.store.DeleteRange(min, max) })
	if err == nil && max >= last {
		s.members.truncated(min)
	}
	return err
}

// guardedStable is a StableStore behind a guard.
type guardedStable struct {
	*guard
	store raft.StableStore
}

func (s *guardedStable) Set(key, val []byte) error {
	return s.try("set", func() error { return s.store.Set(key, val) })
}

func (s *guardedStable) Get(key []byte) (val []byte, err error) {
	err = s.try("get", func() error { val, err = s.store.Get(key); return err })
	return val, err
}

func (s *guardedStable) SetUint64(key []byte, val uint64) error {
	return s.must("set number", func() error { return s.store.SetUint64(key, val) })
}

func (s *guardedStable) GetUint64(key []byte) (val uint64, err error) {
	err = s.try("get number", func() error { val, err = s.store.GetUint64(key); return err })
	return val, err
}
