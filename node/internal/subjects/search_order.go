package subjects

import (
	"context"

	"cloakroom/node/internal/api"
	"cloakroom/node/internal/search"
	"cloakroom/node/internal/subjects/internal/scan"
	"cloakroom/node/internal/subjects/internal/store"
)

// newOrder checks and returns the order of an authorized search, or nil if it has none.
func newOrder(r *read, req *api.Request, q *api.Search) (*scan.Order, error) {
	if q.Order == 0 {
		return nil, nil
	}
	rules := r.caller.Rules
	order := &scan.Order{Direction: q.Order, Locale: string(q.Locale), Everybody: q.Text == nil, Domain: r.domain, Purpose: req.Purpose}
	if _, err := search.ParseLocale(order.Locale); err != nil {
		return nil, err
	}
	for _, name := range q.OrderBy {
		f := rules.Field(name)
		if err := checkSortable(f); err != nil {
			return nil, err
		}
		order.By = append(order.By, f.Number)
	}
	return order, nil
}

// fillInOrder finds the first hits in a sort order. Unlike fill, it never ends a page early, because the cursor would then
// hold the values of somebody whom the caller has not seen.
func (x *pageSearch) fillInOrder(ctx context.Context, order *scan.Order, limit int) error {
	x.rows = map[store.Position]*scan.Row{}
	// The scan also returns canaries, and people may be erased after it. Extra rows avoid a second scan.
	// Later rounds ask for more, because other nodes may return many phone numbers that this one rejects.
	want := limit + len(x.s.cluster.Directory().Canaries) + 8
	for more := true; more && len(x.ids) < limit; want *= 4 {
		want = min(want, scan.MaxRound)
		rows, err := x.First(ctx, order, want)
		if err != nil {
			return err
		}
		hits := make([]store.Position, 0, len(rows))
		for _, row := range rows {
			// A person whose sort value changes between two rounds can be returned twice.
			if at := (store.Position{Shard: row.Shard, Token: row.Token}); x.rows[at] == nil {
				hits, x.rows[at] = append(hits, at), &row
			}
			order.After = &row
		}
		if err := x.take(ctx, hits, limit); err != nil {
			return err
		}
		more = len(rows) == want
	}
	for _, shard := range x.s.cluster.Directory().Shards {
		if shard.Loss != nil || x.SkippedAny() {
			x.Skip(0) // mark the whole search incomplete: the missing people may belong on any page
		}
	}
	return nil
}
