package schema

import (
	"context"
	"encoding/binary"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/wait"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/subjects/internal/store"
)

// Writes keep a unique field unique. But the shards of a backup are of different moments, and a recovered shard may
// bring back a value that somebody else has taken since.

// Sharers returns the people who share a value of a field, as one list of their record tokens for each value.
// It has no time limit as a whole, but fails within seconds if a shard does not answer.
func (s *Manager) Sharers(ctx context.Context, f *access.Field) ([][]cloakroom.RecordToken, error) {
	step, cancel := context.WithTimeout(ctx, store.BatchTimeout)
	defer cancel()
	query, err := s.Searcher.NewQuery(step, f.SearchField(false), 0)
	if err != nil {
		return nil, err
	}
	defer query.Close()
	repeated, err := repeatedHashes(s.SpareHeap, func(add func(hash uint64)) error {
		return s.eachHash(ctx, f, query, func(_ cloakroom.RecordToken, hash uint64) { add(hash) })
	})
	if err != nil {
		return nil, err
	}
	shared := map[uint64][]cloakroom.RecordToken{}
	for _, hash := range repeated {
		shared[hash] = nil
	}
	if len(shared) == 0 {
		return nil, nil
	}
	// A further pass saves the memory for everybody's token, and drops a value that only moved during an earlier one.
	err = s.eachHash(ctx, f, query, func(subject cloakroom.RecordToken, hash uint64) {
		if list, is := shared[hash]; is {
			shared[hash] = append(list, subject)
		}
	})
	return slices.DeleteFunc(slices.Collect(maps.Values(shared)), func(list []cloakroom.RecordToken) bool { return len(list) < 2 }), err
}

// Progress returns how far a running count has come, or nil. Of several, it returns the one that has read last.
func (s *Manager) Progress() *sysapi.Progress { return s.progress.Load() }

// noteProgress records that a count has read the earlier shards, and this one up to a record token.
func (s *Manager) noteProgress(f *access.Field, shard cloakroom.ShardID, last cloakroom.RecordToken) {
	done := (float64(shard) + partUpTo(last)) / float64(len(s.Cluster.Directory().Shards))
	s.progress.Store(&sysapi.Progress{Field: f.Name, Percent: int(100 * done)})
}

// partUpTo returns which part of a shard's subjects have record tokens up to last. Record tokens are random.
func partUpTo(last cloakroom.RecordToken) float64 {
	return (float64(binary.BigEndian.Uint32(last[:])) + 1) / (1 << 32)
}

func countPeople(sharers [][]cloakroom.RecordToken) (n int) {
	for _, list := range sharers {
		n += len(list)
	}
	return n
}

// DuplicateCounter counts the duplicates of a cluster whose shards were restored or recovered. It counts only when
// somebody asks, and keeps a result without duplicates until a shard restarts again or the schema changes.
type DuplicateCounter struct {
	manager *Manager
	asked   chan struct{}
	last    atomic.Pointer[duplicateCount]
}

type duplicateCount struct {
	of     countedState
	fields []sysapi.Duplicates
	ends   time.Duration // the uptime from which on duplicates are counted again
}

type countedState struct {
	restarts uint64
	schema   uint32
}

func stateOf(view *directory.View) countedState {
	return countedState{view.Restarts(), view.Schema.Epoch}
}

// NewDuplicateCounter returns a DuplicateCounter. It counts only while [DuplicateCounter.Run] is running.
func NewDuplicateCounter(m *Manager) *DuplicateCounter {
	return &DuplicateCounter{manager: m, asked: make(chan struct{}, 1)}
}

// countWait is how long a status waits for a count.
const countWait = time.Second / 2

// Status returns the unique fields that have duplicates, or that are not counted yet.
func (d *DuplicateCounter) Status(ctx context.Context) (fields []sysapi.Duplicates) {
	rules, before := d.manager.Access.Rules(), d.last.Load()
	if rules.View.Restarts() == 0 || len(rules.Unique) == 0 {
		return nil
	}
	if d.due(rules) {
		select {
		case d.asked <- struct{}{}:
			wait.Until(ctx, countWait, func() bool { return d.last.Load() != before })
		default:
		}
	}
	if last := d.last.Load(); last != nil && last.of == stateOf(rules.View) {
		return last.fields
	}
	for _, f := range rules.Unique {
		fields = append(fields, sysapi.Duplicates{Field: f.Name})
	}
	return fields
}

func (d *DuplicateCounter) due(rules *access.Rules) bool {
	last := d.last.Load()
	return last == nil || last.of != stateOf(rules.View) || len(last.fields) > 0 && d.manager.Uptime() >= last.ends
}

// Run counts on request, until ctx ends.
func (d *DuplicateCounter) Run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-d.asked:
		}
		if rules := d.manager.Access.Rules(); d.due(rules) {
			d.count(ctx, rules)
		}
	}
}

func (d *DuplicateCounter) count(ctx context.Context, rules *access.Rules) {
	result, began := &duplicateCount{of: stateOf(rules.View)}, d.manager.Uptime()
	for _, f := range rules.Unique {
		sharers, err := d.manager.Sharers(ctx, f)
		if err != nil {
			return // a shard does not answer, which the status shows
		}
		if len(sharers) > 0 {
			result.fields = append(result.fields, sysapi.Duplicates{Field: f.Name, Counted: true, Values: len(sharers), People: countPeople(sharers)})
		}
	}
	now := d.manager.Uptime()
	result.ends = now + pauseAfterCount(now-began)
	d.last.Store(result)
}

// pauseAfterCount returns the time until the next count, because the console asks every second. It has a cap, because
// a count may have been slow only for a fault.
func pauseAfterCount(took time.Duration) time.Duration {
	if took <= countWait/2 {
		return 0
	}
	return min(9*took, time.Minute)
}
