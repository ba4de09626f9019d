package search

import (
	"context"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/node/internal/fold"
	"cloakroom/node/internal/phone"
	"cloakroom/securemem"
)

// Query searches one field for whole values, or up to [MaxFields] for words. It is not safe for concurrent use, and
// must be closed.
type Query struct {
	workspace
	wordQuery
	Until time.Duration // if not 0, the uptime after which [Query.Find] returns the hits so far

	hashes []uint64 // hashes of the values, sorted before a look-up
	sorted bool
	keys   []uint64 // their filter keys, which begin with the same 32 bits
	likely []uint64 // the keys that pass the filter of the current segment

	positions          []int // of the fields, in the segments of the current shard
	queued, candidates []cloakroom.RecordToken
	rows               []int
}

// NewQuery returns an empty query. values is the number of values that the caller will add. Only a query for words
// can have more fields.
func (x *Index) NewQuery(ctx context.Context, borrow Borrow, f Field, values int, more ...Field) (*Query, error) {
	extra := phone.Space
	if f.Partial {
		extra += maxTerms*maxColumns + fold.Growth*MaxQueryBytes
	}
	w, err := x.newWorkspace(ctx, borrow, append([]Field{f}, more...), extra)
	if err != nil {
		return nil, err
	}
	both := make([]uint64, 2*values)
	q := &Query{workspace: w, hashes: both[:0:values], keys: both[values:values]}
	q.NumberSpace, q.extra = q.extra[:phone.Space], q.extra[phone.Space:]
	return q, nil
}

// AddValue makes a query of a field that is not partial match a value. It returns the value's hash.
func (q *Query) AddValue(value []byte) uint64 {
	hash := q.Hash(value)
	q.hashes = append(q.hashes, hash)
	q.keys = append(q.keys, hash)
	q.toFilterKeys(q.keys[len(q.keys)-1:])
	q.sorted = false
	return hash
}

// Matches reports whether the query matches a value.
func (q *Query) Matches(value []byte) bool {
	if q.field.Partial {
		return q.hasWords(q.appendForm(q.form[:0], value))
	}
	return q.hasHash(q.Hash(value))
}

func (q *Query) hasHash(hash uint64) bool {
	if !q.sorted {
		slices.Sort(q.hashes)
		q.sorted = true
	}
	_, found := slices.BinarySearch(q.hashes, hash)
	return found
}

// Page is the result of a query in one shard.
type Page struct {
	Hits []cloakroom.RecordToken `json:"hits,omitempty"` // record tokens of the subjects, ascending
	Last cloakroom.RecordToken   `json:"last,omitzero"`  // the query has looked at all tokens up to this one
	Done bool                    `json:"done,omitzero"`  // the query has reached the end of the shard
}

// Find returns at most limit subjects after the given one whose stored values match. If ctx ends, it returns the
// hits so far. It returns [ErrBuilding] if the shard's index is not ready.
func (q *Query) Find(ctx context.Context, id cloakroom.ShardID, after cloakroom.RecordToken, limit int) (Page, error) {
	s := &q.index.shards[id]
	s.mu.RLock()
	defer s.mu.RUnlock()
	if err := q.prepare(id); err != nil {
		return Page{}, err
	}
	page := Page{Last: after}
	// Start with few candidates, which are enough to fill the page for a common word.
	for most := min(limit+limit/2, readBatch); ; most = min(4*most, 4*readBatch) {
		page.Done = q.collect(s, page.Last, most)
		if err := q.check(s.replica, &page, limit); err != nil {
			return Page{}, err
		}
		if page.Done || len(page.Hits) == limit || ctx.Err() != nil || q.Until != 0 && q.index.cfg.Uptime() > q.Until {
			return page, nil
		}
	}
}

// Everybody returns all subjects of a shard, without reading them. Some may come twice, have no value, or be gone.
// It returns [ErrBuilding] if the shard's index is not ready.
func (q *Query) Everybody(id cloakroom.ShardID) ([]cloakroom.RecordToken, error) {
	s := &q.index.shards[id]
	s.mu.RLock()
	defer s.mu.RUnlock()
	if err := q.prepare(id); err != nil {
		return nil, err
	}
	all := slices.Clone(q.queued)
	for _, g := range s.segments {
		all = slices.Grow(all, g.rows())
		for row := range g.rows() {
			all = append(all, g.token(row))
		}
	}
	return all, nil
}

// Ready reports whether this node's index of a shard can answer the query.
func (q *Query) Ready(id cloakroom.ShardID) bool {
	s := &q.index.shards[id]
	s.mu.RLock()
	defer s.mu.RUnlock()
	_, ready := q.locate(id)
	return ready
}

// locate sets q.positions for a shard, whose lock is held, and returns its queue. If the index is not ready, it
// wakes [Index.Run].
func (q *Query) locate(id cloakroom.ShardID) (queued []cloakroom.RecordToken, ready bool) {
	x := q.index
	q.positions = q.positions[:0]
	for _, f := range q.fields {
		q.positions = append(q.positions, x.position(id, f))
	}
	queued, whole := x.cfg.Queues[id].all(x.shards[id].epoch)
	if whole && !slices.Contains(q.positions, -1) {
		return queued, true
	}
	select {
	case x.wake <- struct{}{}:
	default:
	}
	return nil, false
}

// prepare sets q.positions and q.queued for a shard, whose lock is held.
func (q *Query) prepare(id cloakroom.ShardID) error {
	queued, ready := q.locate(id)
	if !ready {
		return ErrBuilding
	}
	if len(q.hashes) > 0 {
		return q.queuedEqual(&q.index.shards[id], queued)
	}
	q.queued = sortedSet(append(q.queued[:0], queued...))
	return nil
}

// queuedEqual sets q.queued to the queued subjects that may have one of the values. It caches their value hashes in s.recent, so
// only the first query decrypts a subject. A subject that changes again is queued, and hashed, again.
func (q *Query) queuedEqual(s *shardIndex, queued []cloakroom.RecordToken) error {
	s.recentMu.Lock()
	defer s.recentMu.Unlock()
	known := &s.recent[q.positions[0]]
	for len(*known) < len(queued) {
		some := queued[len(*known):min(len(*known)+readBatch, len(queued))]
		hashes := append(*known, make([]uint64, len(some))...)
		if err := q.eachValue(s.replica, some, func(i int, value []byte) { hashes[len(*known)+i] = q.Hash(value) }); err != nil {
			return err
		}
		*known = hashes
	}
	q.queued = q.queued[:0]
	for i, token := range queued {
		if q.hasHash((*known)[i]) {
			q.queued = append(q.queued, token)
		}
	}
	q.queued = sortedSet(q.queued)
	return nil
}

// collect fills q.candidates with the next subjects that may match, in order. It takes about most from each
// segment, and reports whether no candidates remain.
func (q *Query) collect(s *shardIndex, after cloakroom.RecordToken, most int) (all bool) {
	var bound *cloakroom.RecordToken // the candidates are complete up to this token
	cutAt := func(token cloakroom.RecordToken) {
		if bound == nil || compareTokens(token, *bound) < 0 {
			bound = &token
		}
	}
	from, there := slices.BinarySearchFunc(q.queued, after, compareTokens)
	if there {
		from++
	}
	q.candidates = append(q.candidates[:0], q.queued[from:]...)
	for _, g := range s.segments {
		if last := q.collectRows(g, g.rowAfter(after), most); last >= 0 {
			cutAt(g.token(last))
		}
		for _, row := range q.rows {
			q.candidates = append(q.candidates, g.token(row))
		}
	}
	q.candidates = sortedSet(q.candidates)
	if bound != nil {
		last, _ := slices.BinarySearchFunc(q.candidates, *bound, compareTokens)
		q.candidates = q.candidates[:last+1]
	}
	return bound == nil
}

// collectRows fills q.rows with rows of a segment that may match. It returns the row up to which the list is
// complete, or -1 if it is complete for the whole segment.
func (q *Query) collectRows(seg *segment, from, most int) (last int) {
	q.rows, q.likely, last = q.rows[:0], q.likely[:0], -1
	for _, key := range q.keys {
		if seg.fields[q.positions[0]].filter.mayHave(key) {
			q.likely = append(q.likely, key)
		}
	}
	if from == seg.rows() || !q.field.Partial && len(q.likely) == 0 {
		return last
	}
	q.rows = slices.Grow(q.rows, most+len(q.likely))
	store := &q.index.store
	securemem.Do(func() {
		if q.field.Partial {
			q.rows = store.appendContaining(q.rows, seg, q.positions, q.terms[:q.termCount], from, most, &q.workspace)
			if len(q.rows) == most {
				last = q.rows[most-1]
			}
		}
		for _, key := range q.likely {
			before := len(q.rows)
			q.rows = store.appendEqual(q.rows, &seg.fields[q.positions[0]].hashes, key, from, most, &q.workspace)
			if len(q.rows)-before == most {
				if row := q.rows[len(q.rows)-1]; last < 0 || row < last {
					last = row
				}
			}
		}
	})
	return last
}

// check adds the candidates whose values match to a page, until it has limit hits.
func (q *Query) check(replica Replica, page *Page, limit int) error {
	for some := range slices.Chunk(q.candidates, readBatch) {
		page.Hits = slices.Grow(page.Hits, min(len(some), limit-len(page.Hits)))
		err := q.read(replica, some)
		securemem.Do(func() {
			for i := 0; i < len(some) && len(page.Hits) < limit && err == nil; i++ {
				var hit bool
				hit, err = q.Test(func(k int) (*cloakroom.RecordToken, []byte) {
					return &q.tokens[k*len(some)+i], q.records.At(k*len(some) + i)
				})
				if hit {
					page.Hits = append(page.Hits, some[i])
				}
			}
		})
		if err != nil {
			return err
		}
		page.Last = some[len(some)-1]
		if len(page.Hits) == limit {
			page.Last = page.Hits[limit-1]
			page.Done = page.Done && page.Last == q.candidates[len(q.candidates)-1]
			return nil
		}
	}
	return nil
}
