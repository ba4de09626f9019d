package search

import (
	"context"
	"slices"

	"cloakroom"
	"cloakroom/node/internal/fold"
	"cloakroom/securemem"
)

// Query searches one field, either for words or for whole values. It is not safe for concurrent use, and must be
// closed.
type Query struct {
	workspace
	words, columns []byte   // in guarded memory
	hashes         []uint64 // hashes of the values, sorted before a look-up
	sorted         bool

	queued, candidates []cloakroom.Token
	rows               []int
}

// NewQuery returns an empty query. values is the number of values that the caller will add.
func (x *Index) NewQuery(ctx context.Context, borrow Borrow, f Field, values int) (*Query, error) {
	extra := 0
	if f.Partial {
		extra = maxColumns + fold.Growth*MaxQueryBytes
	}
	w, err := x.newWorkspace(ctx, borrow, f, extra)
	if err != nil {
		return nil, err
	}
	return &Query{workspace: w, hashes: make([]uint64, 0, values)}, nil
}

// SetWords makes a query of a partial field match the values that contain every word of text, which has at most
// [MaxQueryBytes]. It returns the number of characters in the words, after folding.
func (q *Query) SetWords(text []byte) int {
	q.words = fold.Loose(q.extra[maxColumns:maxColumns], text)
	q.columns = appendColumns(q.extra[:0:maxColumns], q.words, q.index.grams)
	return fold.Characters(q.words)
}

// AddValue makes a query of a field that is not partial match a value. It returns the value's hash.
func (q *Query) AddValue(value []byte) uint64 {
	q.hashes, q.sorted = append(q.hashes, q.Hash(value)), false
	return q.hashes[len(q.hashes)-1]
}

// Matches reports whether the query matches a value.
func (q *Query) Matches(value []byte) bool {
	if q.field.Partial {
		return fold.HasWords(q.LooseForm(value), q.words)
	}
	if !q.sorted {
		slices.Sort(q.hashes)
		q.sorted = true
	}
	_, found := slices.BinarySearch(q.hashes, q.Hash(value))
	return found
}

// Page is the result of a query in one shard.
type Page struct {
	Hits []cloakroom.Token `json:"hits,omitempty"` // subject tokens, ascending
	Last cloakroom.Token   `json:"last,omitzero"`  // the query has looked at all tokens up to this one
	Done bool              `json:"done,omitzero"`  // the query has reached the end of the shard
}

// Find returns at most limit subjects after the given one whose stored values match. If ctx ends, it returns the
// hits so far. It returns [ErrBuilding] if the shard's index is not ready.
func (q *Query) Find(ctx context.Context, id cloakroom.ShardID, after cloakroom.Token, limit int) (Page, error) {
	x := q.index
	s := &x.shards[id]
	s.mu.RLock()
	defer s.mu.RUnlock()
	field, whole := x.position(id, q.field), false
	if q.queued, whole = x.cfg.Queues[id].appendTo(q.queued[:0], s.epoch); field < 0 || !whole {
		select {
		case x.wake <- struct{}{}:
		default:
		}
		return Page{}, ErrBuilding
	}
	q.queued = sortedSet(q.queued)
	page := Page{Last: after}
	// Start with few candidates, which are enough to fill the page for a common word.
	for most := min(limit+limit/2, readBatch); ; most = min(4*most, 4*readBatch) {
		page.Done = q.collect(s, field, page.Last, most)
		if err := q.check(s.replica, &page, limit); err != nil {
			return Page{}, err
		}
		if page.Done || len(page.Hits) == limit || ctx.Err() != nil {
			return page, nil
		}
	}
}

// collect fills q.candidates with the next subjects that may match, in order. It takes about most from each
// segment, and reports whether no candidates remain.
func (q *Query) collect(s *shardIndex, field int, after cloakroom.Token, most int) (all bool) {
	var bound *cloakroom.Token // the candidates are complete up to this token
	cutAt := func(token cloakroom.Token) {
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
		if last := q.collectRows(g, &g.fields[field], g.rowAfter(after), most); last >= 0 {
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
func (q *Query) collectRows(g *segment, f *fieldIndex, from, most int) (last int) {
	q.rows, last = slices.Grow(q.rows[:0], most+len(q.hashes)), -1
	if from == g.rows() {
		return last
	}
	store := &q.index.store
	securemem.Do(func() {
		if q.field.Partial {
			q.rows = store.appendContaining(q.rows, &f.columns, g.rows(), q.columns, from, most, &q.workspace)
			if len(q.rows) == most {
				last = q.rows[most-1]
			}
		}
		for _, hash := range q.hashes {
			before := len(q.rows)
			q.rows = store.appendEqual(q.rows, &f.hashes, hash, from, most, &q.workspace)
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
		err := q.eachValue(replica, some, func(i int, value []byte) {
			if len(page.Hits) < limit && q.Matches(value) {
				page.Hits = append(page.Hits, some[i])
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
