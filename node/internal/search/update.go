package search

import (
	"context"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
)

// rebuildAfter is how long a segment may keep the row of a subject that has changed or gone.
const rebuildAfter = 10 * time.Minute

// readBatch is how many records are read while a replica's lock is held once.
const readBatch = 256

// update indexes the queued subjects of a shard in a new segment, which it merges with the newest segments.
func (x *Index) update(ctx context.Context, id cloakroom.ShardID, fields []Field) error {
	s, queue := &x.shards[id], &x.cfg.Queues[id]
	var replica Replica
	if len(fields) > 0 {
		replica = x.cfg.Replica(id)
	}
	if s.replica != replica || s.epoch != queue.epoch.Load() {
		x.replace(s, 0, nil, func() { s.replica, s.fields, s.noMemory = nil, nil, s.noMemory && replica != nil })
		queue.Reset()
	}
	if replica == nil || x.cfg.Uptime() < s.pausedUntil || ctx.Err() != nil {
		return nil
	}
	epoch := queue.start()
	tokens, _ := queue.all(epoch)
	queued := len(tokens)
	if queued > 0 && s.staleSince == 0 {
		s.staleSince = x.cfg.Uptime()
	}
	keep := s.segmentsToKeep(queued, fields, x.cfg.Uptime())
	if keep == len(s.segments) && keep > 0 && queued == 0 {
		return nil
	}
	tokens, err := s.subjects(replica, keep, slices.Clone(tokens))
	if err != nil {
		return err
	}
	built, err := x.build(ctx, replica, fields, tokens)
	if err != nil {
		return err
	}
	x.replace(s, keep, built, func() {
		s.replica, s.epoch, s.fields, s.noMemory = replica, epoch, fields, false
		queue.drop(queued, epoch)
	})
	if keep == 0 {
		s.staleSince = 0
	}
	return nil
}

// segmentsToKeep returns how many of the oldest segments are not merged. A segment is kept if it has more rows than the queue and
// all newer segments together. So there are few segments, and a subject is indexed O(log n) times.
func (s *shardIndex) segmentsToKeep(queued int, fields []Field, now time.Duration) int {
	sameIndex := func(a, b Field) bool {
		return a.Number == b.Number && a.Partial == b.Partial && a.Canonical == b.Canonical
	}
	if !slices.EqualFunc(s.fields, fields, sameIndex) || s.staleSince != 0 && now-s.staleSince > rebuildAfter {
		return 0
	}
	keep := len(s.segments)
	for rows := queued; queued > 0 && keep > 0 && s.segments[keep-1].rows() <= rows; keep-- {
		rows += s.segments[keep-1].rows()
	}
	return keep
}

// subjects returns, in order, the living subjects for the new segment, which replaces all but the first keep
// segments. tokens are the record tokens of the queued subjects.
func (s *shardIndex) subjects(replica Replica, keep int, tokens []cloakroom.Token) ([]cloakroom.Token, error) {
	if keep > 0 {
		for _, old := range s.segments[keep:] {
			for row := range old.rows() {
				tokens = append(tokens, old.token(row))
			}
		}
		return onlyLiving(replica, sortedSet(tokens))
	}
	tokens = tokens[:0]
	for after := (cloakroom.Token{}); ; after = tokens[len(tokens)-1] {
		more, err := replica.Living(after, maxQueued)
		if err != nil {
			return nil, err
		}
		if len(more) == 0 {
			return onlyLiving(replica, tokens)
		}
		tokens = append(tokens, more...)
	}
}

// onlyLiving removes the tokens of handles and aliases, and of subjects that are gone.
func onlyLiving(replica Replica, tokens []cloakroom.Token) ([]cloakroom.Token, error) {
	living := tokens[:0]
	var records command.Records
	for some := range slices.Chunk(tokens, readBatch) {
		records.Reset()
		if err := replica.Read(some, &records); err != nil {
			return nil, err
		}
		for i, token := range some {
			if subject, err := command.DecodeSubject(records.At(i)); err == nil && !subject.Erased && !subject.Alias {
				living = append(living, token)
			}
		}
	}
	return living, nil
}

// replace replaces all but the first keep segments with built, which may be nil. It calls change under the same
// lock.
func (x *Index) replace(s *shardIndex, keep int, built *segment, change func()) {
	s.mu.Lock()
	old := slices.Clone(s.segments[keep:])
	s.segments = slices.Delete(s.segments, keep, len(s.segments))
	if built != nil {
		s.segments = append(s.segments, built)
	}
	change()
	for _, hashes := range s.recent {
		clear(hashes)
	}
	s.recent = make([][]uint64, len(s.fields))
	s.mu.Unlock()
	for _, g := range old {
		x.free(g)
	}
}
