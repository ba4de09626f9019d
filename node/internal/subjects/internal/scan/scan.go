package scan

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/cluster/command"
	"cloakroom/internal/wait"
	"cloakroom/node/internal/search"
	"cloakroom/node/internal/subjects/internal/store"
)

const (
	findTimeout  = 500 * time.Millisecond // time for one round on one node
	retryTimeout = 2 * time.Second        // how long a shard that does not answer is retried; an election takes less
	MaxRound     = 1024                   // hits that one round asks for
)

// Scan searches the indexes of all shards in order, locally where possible. It finds subjects whose stored
// value matches, and checks no rights.
type Scan struct {
	s            *Searcher
	Query        *search.Query
	values       [][]byte      // the values of the query, in guarded memory
	request      searchRequest // template of the requests, without parts
	waits        []cloakroom.Index
	BuildTimeout time.Duration // how long the scan waits for an index to be built

	At     store.Position    // the scan is done up to here
	shards cloakroom.ShardID // number of shards
	gap    cloakroom.ShardID // the first shard with incomplete results, or shards
	began  time.Duration
	err    error // why this node could not sort its shards
}

// NewScan starts a scan at the first shard. The caller remains responsible for closing query.
func (s *Searcher) NewScan(query *search.Query, f search.Field, values [][]byte, how store.ReadOptions) *Scan {
	shards := cloakroom.ShardID(len(s.Cluster.Directory().Shards))
	return &Scan{
		s:            s,
		Query:        query,
		values:       values,
		waits:        how.Waits,
		BuildTimeout: retryTimeout / 8,
		shards:       shards,
		gap:          shards,
		began:        s.Uptime(),
		request:      searchRequest{Field: f.Number, Words: f.Partial, Level: how.Level, Canonical: f.Canonical, Joined: query.Joined(), More: query.More()},
	}
}

// Consistency returns how current the replicas must be that answer the scan.
func (c *Scan) Consistency() store.ReadOptions {
	return store.ReadOptions{Level: c.request.Level, Waits: c.waits}
}

// Done reports whether the scan has passed the last shard.
func (c *Scan) Done() bool { return c.At.Shard >= c.shards }

// Elapsed returns the time since the scan began.
func (c *Scan) Elapsed() time.Duration { return c.s.Uptime() - c.began }

// SkippedAny reports whether the scan has reached a shard with incomplete results.
func (c *Scan) SkippedAny() bool { return c.gap < c.shards && c.gap <= c.At.Shard }

// Skip notes that the results of a shard are incomplete.
func (c *Scan) Skip(shard cloakroom.ShardID) { c.gap = min(c.gap, shard) }

// AtLevel returns a scan for the same people at another consistency. c must not have begun.
func (c *Scan) AtLevel(level cloakroom.Consistency) *Scan {
	other := *c
	other.request.Level = level
	return &other
}

// remaining returns a part for each shard that the scan has not passed.
func (c *Scan) remaining() []searchPart {
	parts := make([]searchPart, c.shards-c.At.Shard)
	for i := range parts {
		shard := c.At.Shard + cloakroom.ShardID(i)
		wait := store.IndexOf(c.waits, shard)
		parts[i] = searchPart{Shard: shard, Index: wait.Index, Generation: wait.Generation, Failed: true}
	}
	parts[0].Last = c.At.Token
	return parts
}

// round asks the remaining shards for hits, and retries the shards that fail.
func (c *Scan) round(ctx context.Context, limit int) []searchPart {
	parts := c.remaining()
	c.request.Limit = limit
	const quickTries = 6 // tries without a pause: enough for each replica, with the leader in between
	for try := 0; ; try++ {
		open := c.toRepeat(parts, try >= quickTries)
		if len(open) == 0 || c.err != nil || try >= quickTries && wait.For(ctx, 20*time.Millisecond) != nil {
			break
		}
		c.ask(ctx, open, try)
	}
	return parts
}

// Next returns the next hits: about limit, or fewer if a round's time is over.
func (c *Scan) Next(ctx context.Context, limit int) (hits []store.Position) {
	parts := c.round(ctx, limit)
	for i := 0; i < len(parts) && len(hits) < limit; i++ {
		p := &parts[i]
		hits = c.appendHits(hits, p)
		if p.Failed {
			c.Skip(p.Shard)
		} else if !p.Done {
			c.At = store.Position{Shard: p.Shard, Token: p.Last}
			break
		}
		c.At = store.Position{Shard: p.Shard + 1}
	}
	return hits
}

// Once asks each shard once for up to limit hits, and ends the scan. It reports whether every shard was searched
// to its end.
func (c *Scan) Once(ctx context.Context, limit int) (hits []store.Position, complete bool) {
	parts := c.remaining()
	c.request.Limit = limit
	c.ask(ctx, c.toRepeat(parts, false), 0)
	c.At = store.Position{Shard: c.shards}
	for i := range parts {
		if parts[i].Failed || !parts[i].Done {
			return nil, false
		}
		hits = c.appendHits(hits, &parts[i])
	}
	return hits, true
}

func (c *Scan) appendHits(hits []store.Position, p *searchPart) []store.Position {
	for _, token := range p.Hits {
		if !c.restricted(token) {
			hits = append(hits, store.Position{Shard: p.Shard, Token: token})
		}
	}
	return hits
}

// toRepeat returns the failed parts that are needed to reach the limit. If timed is true, it leaves out the
// parts that have timed out or whose shard is down.
func (c *Scan) toRepeat(parts []searchPart, timed bool) (open []*searchPart) {
	open = make([]*searchPart, 0, len(parts))
	spent, hits := c.Elapsed(), 0
	for i := 0; i < len(parts) && hits < c.request.Limit; i++ {
		switch p := &parts[i]; {
		case !p.Failed && !p.Done:
			return open
		case !p.Failed:
			hits += len(p.Hits)
		case !timed, p.Building && spent < c.BuildTimeout, !p.Building && spent < retryTimeout && !c.s.Cluster.ShardDown(p.Shard):
			open = append(open, p)
		}
	}
	return open
}

// ask searches each part on this node or on another one. It asks all nodes in parallel.
func (c *Scan) ask(ctx context.Context, parts []*searchPart, try int) {
	current := c.s.checkLocal(ctx, &c.request, parts)
	local := make([]*searchPart, 0, len(parts))
	remote := map[string][]*searchPart{}
	for i, p := range parts {
		node := ""
		if !current[i] {
			node = c.nodeFor(p, try)
		} else if c.request.Level == cloakroom.Lease && !c.Query.Ready(p.Shard) {
			p.Building = true
			node = c.nodeFor(p, try) // another replica may have finished its index
		}
		if node != "" {
			remote[node] = append(remote[node], p)
		} else if current[i] {
			local = append(local, p)
		}
	}
	var asked sync.WaitGroup
	if len(remote) > 0 && c.encryptValues() == nil {
		for node, parts := range remote {
			asked.Go(func() { c.s.askNode(ctx, node, c.request, parts, try) }) // ends with askNode's timeout
		}
	}
	if c.err == nil {
		c.err = c.s.searchLocal(ctx, &c.request, c.Query, local)
	}
	if leads := unindexedLeads(local); len(leads) > 0 && c.encryptValues() == nil {
		c.s.forward(ctx, c.request, leads)
	}
	asked.Wait()
}

// nodeFor returns another node to ask about a part, or "".
func (c *Scan) nodeFor(p *searchPart, try int) string {
	attempt := cluster.Attempt{Try: try, Consistency: c.request.Level, MinIndex: p.Index}
	if c.request.Level == cloakroom.Lease { // otherwise only the leader can answer, even if it was just silent
		attempt.Failed = p.silent
	}
	return c.s.Cluster.NodeFor(p.Shard, attempt)
}

// checkLocal reports for each part whether this node's replica is new enough to answer it. Where this node leads,
// it also reads the reservations that the request asks for.
func (s *Searcher) checkLocal(ctx context.Context, request *searchRequest, parts []*searchPart) []bool {
	var records command.Records
	checks, current := make([]cluster.Part, len(parts)), make([]bool, len(parts))
	for i, p := range parts {
		checks[i] = cluster.Part{Shard: p.Shard, Index: p.Index, Generation: p.Generation}
		checks[i].Tokens = request.Reserved
		checks[i].Spans = make([]command.Span, len(request.Reserved))
	}
	// Try without waiting first. Leases usually suffice, and a timer wakes another thread.
	over, cancel := context.WithCancel(context.Background())
	cancel()
	s.Cluster.ReadLocal(over, request.Level, checks, &records)
	if slices.ContainsFunc(checks, func(p cluster.Part) bool { return p.Err != nil }) {
		ctx, cancel := context.WithTimeout(ctx, findTimeout)
		defer cancel()
		s.Cluster.ReadLocal(ctx, request.Level, checks, &records)
	}
	for i := range checks {
		current[i] = checks[i].Err == nil
		if !current[i] || request.Level != cloakroom.Linearizable {
			continue
		}
		parts[i].position = &checks[i].Position
		if len(request.Reserved) > 0 {
			parts[i].noteReservations(&checks[i], records.Buf)
		}
	}
	return current
}

// searchLocal answers parts from this node's replicas. Only a sorted search can fail as a whole.
func (s *Searcher) searchLocal(ctx context.Context, request *searchRequest, query *search.Query,
	parts []*searchPart) error {
	if request.Order != nil {
		return s.sortLocal(ctx, request, query, parts)
	}
	s.findLocal(ctx, request, query, parts)
	return nil
}

// findLocal searches parts in order, until it has the hits that the request asks for. The remaining parts keep
// their start position.
func (s *Searcher) findLocal(ctx context.Context, request *searchRequest, query *search.Query, parts []*searchPart) {
	limit := request.Limit
	query.Until = s.Uptime() + findTimeout
	for _, p := range parts {
		p.Failed, p.Building = false, false
		if limit <= 0 {
			continue
		}
		page, err := query.Find(ctx, p.Shard, p.Last, limit)
		if err == nil {
			page.Hits, err = s.visibleHits(request, p.Shard, page.Hits)
		}
		if err != nil {
			p.Failed, p.Building = true, errors.Is(err, search.ErrBuilding)
			continue
		}
		p.Page, limit = page, limit-len(page.Hits)
		if !page.Done {
			limit = 0
		}
	}
}

// All returns every hit, or an error if a shard could not be searched.
func (c *Scan) All(ctx context.Context) (hits []store.Position, err error) {
	for !c.Done() && c.gap == c.shards && ctx.Err() == nil {
		hits = slices.Concat(hits, c.Next(ctx, MaxRound))
	}
	if !c.Done() || c.gap < c.shards {
		return nil, cloakroom.Because(cloakroom.ErrUnavailable, "a unique field needs the search index of every shard, and one is down or still being built")
	}
	return hits, nil
}
