package replica

import (
	"errors"
	"sync"
)

// errNotFound must have exactly this text, because raft compares the text.
var errNotFound = errors.New("not found")

// memStable keeps term and vote in memory. They are lost with the process, which is safe because a
// replica without a store gets a new identity at each start.
type memStable struct {
	mu      sync.Mutex
	values  map[string][]byte
	numbers map[string]uint64
}

func newMemStable() *memStable {
	return &memStable{values: make(map[string][]byte), numbers: make(map[string]uint64)}
}

func (s *memStable) Set(key, val []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.values[string(key)] = append([]byte(nil), val...)
	return nil
}

func (s *memStable) Get(key []byte) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	val, ok := s.values[string(key)]
	if !ok {
		return nil, errNotFound
	}
	return append([]byte(nil), val...), nil
}

func (s *memStable) SetUint64(key []byte, val uint64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.numbers[string(key)] = val
	return nil
}

func (s *memStable) GetUint64(key []byte) (uint64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	val, ok := s.numbers[string(key)]
	if !ok {
		return 0, errNotFound
	}
	return val, nil
}
