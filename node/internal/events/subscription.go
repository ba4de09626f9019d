package events

import "cloakroom"

// Subscription reads the changes of all shards, and keeps its position in each.
type Subscription struct {
	feed  *Feed
	at    []position // the position in each shard
	first int        // the shard to read first; it rotates so that a busy shard cannot starve the others
	batch [128]Change
}

// position is how far a subscription has read one shard.
type position struct {
	number   uint64 // number of the next change in the ring
	readUpTo uint64 // all changes of the entries up to this index have been read
	current  uint64 // index of the entry of the last change read
}

// Subscribe returns a subscription that continues after marks, which [Subscription.Marks] returned on
// any node. If marks is nil or changes after them are missing, resumed is false and the subscription
// starts with the next new change. The caller must close it.
func (f *Feed) Subscribe(shards int, marks []uint64) (s *Subscription, resumed bool) {
	s = &Subscription{feed: f, at: make([]position, shards)}
	f.subscribers.Add(1)
	if len(marks) != shards || !s.resume(marks) {
		s.Skip()
		return s, false
	}
	return s, true
}

func (s *Subscription) resume(marks []uint64) bool {
	for i, mark := range marks {
		number, ok := s.feed.rings[i].seek(mark)
		if !ok {
			return false
		}
		s.at[i] = position{number: number, readUpTo: mark, current: mark}
	}
	return true
}

// Skip drops all unread changes.
func (s *Subscription) Skip() {
	for i := range s.at {
		number, last := s.feed.rings[i].tail()
		s.at[i] = position{number: number, readUpTo: last, current: last}
	}
}

// Close ends the subscription.
func (s *Subscription) Close() { s.feed.subscribers.Add(-1) }

// Read fills dst with the next changes of the wanted domains. more is false if the call read all
// shards to their end. If changes are missing, Read returns no changes and a false ok, and the
// subscription continues with the next new change.
func (s *Subscription) Read(dst []Change, wanted func(cloakroom.Domain) bool) (n int, more, ok bool) {
	for range s.at {
		shard := s.first
		var all bool
		if n, all, ok = s.readShard(shard, dst, n, wanted); !ok {
			s.feed.gaps.Add(1)
			s.Skip()
			return 0, false, false
		}
		if !all {
			return n, true, true
		}
		s.first = (shard + 1) % len(s.at)
	}
	return n, false, true
}

// readShard fills dst[n:] with changes of one shard. all reports whether it reached the shard's end.
func (s *Subscription) readShard(shard int, dst []Change, n int, wanted func(cloakroom.Domain) bool) (filled int, all, ok bool) {
	p := &s.at[shard]
	for {
		got, all, last, ok := s.feed.rings[shard].read(p.number, s.batch[:])
		if !ok {
			return n, false, false
		}
		for i := range s.batch[:got] {
			c := &s.batch[i]
			if n == len(dst) {
				return n, false, true
			}
			if p.advance(c) && wanted(c.Domain) {
				dst[n] = *c
				n++
			}
		}
		if all {
			p.readUpTo, p.current = max(p.readUpTo, last), max(p.current, last)
			return n, true, true
		}
	}
}

// advance moves the position past c. It reports false if the subscriber had read c before it resumed,
// which happens when this node lags behind the previous one.
func (p *position) advance(c *Change) bool {
	p.number++
	if c.Index > p.current {
		p.readUpTo, p.current = p.current, c.Index
	}
	return c.Index > p.readUpTo
}

// Marks appends to dst, for each shard, the log index up to which all changes have been read.
func (s *Subscription) Marks(dst []uint64) []uint64 {
	for i := range s.at {
		dst = append(dst, s.at[i].readUpTo)
	}
	return dst
}
