package scan

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/node/internal/search"
)

const (
	sortTimeout = 4 * time.Second // for one node to sort its shards, which leaves a read time to answer
	maxSorters  = 4               // goroutines of one request
	sortBatch   = 256             // subjects that are read while a replica's lock is held once
)

var errSortTime = cloakroom.Because(cloakroom.ErrOverloaded, "the list could not be sorted in time: try again, or narrow it with contains")

// Order asks for search results sorted by fields. The index is not sorted, so a node reads every person who matches.
type Order struct {
	By        []cloakroom.FieldNumber `json:"by"`
	Direction int                     `json:"direction"` // 1 or -1
	Locale    string                  `json:"locale,omitzero"`
	After     *Row                    `json:"after,omitzero"`
	Everybody bool                    `json:"everybody,omitzero"` // there is no query: whoever has a value matches

	// People who are hidden in this domain or for this purpose are left out at once. Otherwise they could fill every round.
	Domain  cloakroom.Domain `json:"domain,omitzero"`
	Purpose []byte           `json:"purpose,omitempty"`
}

// First returns the first limit hits of all shards in a sort order, and ends the scan. It skips the shards that fail.
func (c *Scan) First(ctx context.Context, order *Order, limit int) ([]Row, error) {
	c.At.Shard = 0
	c.At.Token = cloakroom.RecordToken{}
	c.request.Order = order
	ctx, cancel := context.WithTimeout(ctx, sortTimeout)
	defer cancel()
	parts := c.round(ctx, limit)
	c.At.Shard = c.shards
	if ctx.Err() != nil {
		return nil, errSortTime
	} else if c.err != nil {
		return nil, c.err
	}
	best, err := c.s.newRanking(ctx, &c.request)
	if err != nil {
		return nil, err
	}
	defer best.close()
	for _, p := range parts {
		if p.Failed {
			c.Skip(p.Shard)
		}
		if err := best.merge(p.Rows); err != nil {
			return nil, err
		}
	}
	return best.rows, nil
}

// sortLocal answers a sorted search for shards on this node. Only one such search runs at a time, so that reads are not starved.
func (s *Searcher) sortLocal(ctx context.Context, request *searchRequest, query *search.Query, parts []*searchPart) error {
	if len(parts) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, sortTimeout)
	defer cancel()
	select {
	case s.sorting <- struct{}{}:
		defer func() { <-s.sorting }()
	case <-time.After(sortTimeout / 2): // after a longer wait this request would time out, and delay the next
		return errSortTime
	case <-ctx.Done():
		return errSortTime
	}
	open := make(chan *searchPart, len(parts))
	for _, p := range parts {
		open <- p
	}
	close(open)
	var queryMu sync.Mutex
	find := func(shard cloakroom.ShardID, after cloakroom.RecordToken) (search.Page, error) {
		queryMu.Lock()
		defer queryMu.Unlock()
		if request.Order.Everybody {
			all, err := query.Everybody(shard)
			return search.Page{Hits: all, Done: true}, err
		}
		return query.Find(ctx, shard, after, MaxRound)
	}
	errs := make([]error, min(runtime.GOMAXPROCS(0), maxSorters, len(parts)))
	var sorters sync.WaitGroup
	for i := range errs {
		sorters.Go(func() { errs[i] = s.sortParts(ctx, request, open, parts[i], find) }) // ends with open or ctx
	}
	sorters.Wait()
	if len(open) == 0 { // the others have done the work of a sorter that got no memory
		errs = slices.DeleteFunc(errs, func(err error) bool { return errors.Is(err, errNoSorter) })
	}
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}

var errNoSorter = cloakroom.Because(cloakroom.ErrOverloaded, "the node has no free request buffer for sorting")

// findFunc returns the next people of a shard who match.
type findFunc func(shard cloakroom.ShardID, after cloakroom.RecordToken) (search.Page, error)

// sortParts answers parts until none is left, and adds the first people of them all to result.
func (s *Searcher) sortParts(ctx context.Context, request *searchRequest, open <-chan *searchPart, result *searchPart, find findFunc) error {
	best, err := s.newRanking(ctx, request)
	if errors.Is(err, cloakroom.ErrOverloaded) {
		return errNoSorter
	} else if err != nil {
		return err
	}
	defer best.close()
	for p := range open {
		err := best.readShard(ctx, p.Shard, find)
		if err != nil && !errors.Is(err, cloakroom.ErrUnavailable) {
			return err
		}
		p.Done, p.Failed, p.Building = err == nil, err != nil, errors.Is(err, search.ErrBuilding)
	}
	result.Rows = append(result.Rows, best.rows...)
	return nil
}

// readShard reads all people of a shard who match the search, and keeps those who sort first in the ranking.
func (r *ranking) readShard(ctx context.Context, shard cloakroom.ShardID, find findFunc) (err error) {
	replica, there := r.s.Cluster.LocalReplica(shard)
	if !there {
		return cloakroom.ErrUnavailable
	}
	for page := (search.Page{}); !page.Done; {
		if page, err = find(shard, page.Last); err != nil {
			return err
		}
		for rest := page.Hits; len(rest) > 0 && ctx.Err() == nil; rest = rest[min(sortBatch, len(rest)):] {
			if err := r.offer(shard, replica, rest[:min(sortBatch, len(rest))]); err != nil {
				return err
			}
			if time.Since(r.began) < sortTimeout/4 { // yield to reads only early on; a long sort needs all its time
				r.pacer.Yield()
			}
			runtime.Gosched() // other goroutines need not wait for preemption
		}
		if ctx.Err() != nil {
			return errSortTime
		}
	}
	return nil
}
