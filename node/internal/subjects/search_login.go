package subjects

import (
	"context"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/subjects/internal/scan"
	"cloakroom/node/internal/subjects/internal/store"
)

const (
	// loginTimeout limits the search under the lease and its read, so that a silent node leaves time to ask the
	// leaders.
	loginTimeout = 500 * time.Millisecond
	// loginHits is the least number of hits that a login asks for. A round ends when it has enough, so with fewer a
	// restricted person would cause another round.
	loginHits = 16
)

// isLookUp reports whether q is the first page of a search for a whole unique value, in a cluster of several nodes.
func isLookUp(rules *access.Rules, f *access.Field, q *api.Search) bool {
	uniqueValue := f.Unique && !q.Contains && q.Text != nil
	return uniqueValue && q.Cursor == nil && len(rules.View.Nodes) > 1
}

// isLogin reports whether q is a linearizable look-up that can find at most one person.
func isLogin(rules *access.Rules, f *access.Field, req *api.Request, q *api.Search) bool {
	return isLookUp(rules, f, q) && !f.Unchecked && !q.Hidden && req.Level == cloakroom.Linearizable
}

// leaveOutHidden makes the replicas drop the hits that the caller may not see, so that those cause no further call.
func (x *pageSearch) leaveOutHidden(domain cloakroom.Domain) {
	schema := x.read.caller.Rules.View.Schema.Epoch
	x.LeaveOutHidden(scan.Visible{Domain: domain, Schema: schema, Purpose: x.req.Purpose})
}

// fillLogin is [pageSearch.fill] for a login. It asks the leaders of all shards only if the person is not found
// under the lease.
func (x *pageSearch) fillLogin(ctx context.Context, domain cloakroom.Domain, limit int) error {
	x.leaveOutHidden(domain)
	leaders := x.Scan
	x.Scan = leaders.AtLevel(cloakroom.Lease)
	if err := x.takeOnlyHit(ctx); err != nil {
		return err
	}
	// The pseudonym was chosen under the lease. It may since have expired, and been used again in another domain.
	if len(x.ids) == 1 && x.read.inDomain(0, domain) {
		return nil
	}
	// Begin again with an empty page. Each read overwrites x.read.
	clear(x.ids)
	x.ids = x.ids[:0]
	x.at = x.at[:0]
	x.Scan = leaders
	return x.fill(ctx, limit, max(limit, loginHits))
}

// takeOnlyHit asks every shard once. If all answer and there is one hit, it reads that hit at the consistency of
// the request, and adds it to the page if it still matches and the caller may see it.
func (x *pageSearch) takeOnlyHit(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, loginTimeout)
	defer cancel()
	hits, complete := x.Once(ctx, loginHits)
	if !complete || len(hits) != 1 {
		return nil
	}
	if x.isCanary(hits[0]) {
		return nil // the search of the leaders reports it
	}
	return x.take(ctx, hits, 1)
}

func (x *pageSearch) isCanary(hit store.Position) bool {
	return slices.ContainsFunc(x.s.cluster.Directory().Canaries, func(c *directory.Canary) bool {
		return c.Subject == directory.ID(hit.Token)
	})
}
