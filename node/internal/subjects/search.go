package subjects

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/internal/actions"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/gate"
	"cloakroom/node/internal/policy"
	"cloakroom/node/internal/subjects/internal/scan"
	"cloakroom/node/internal/subjects/internal/store"
	"cloakroom/securemem"
)

// pageTimeout is how long a search looks for the hits of one page.
const pageTimeout = 2500 * time.Millisecond

// Search finds people by a value. The indexes only supply candidates, and an ordinary read verifies each one.
func (s *Service) Search(ctx context.Context, req *api.Request, q *api.Search, subjects *api.ResolveReply) (api.Found, error) {
	r := s.reads.get()
	defer s.reads.put(r)
	r.scope = readScope{field: q.Field, also: slices.Concat(q.Also, q.OrderBy), domain: q.Domain}
	if q.Hidden {
		r.scope.name, r.scope.hidden = "search-hidden", true
	}
	query := &api.Query{Fields: q.Fields}
	if err := s.authorizeRead(ctx, r, req, query, actions.Search); err != nil {
		return api.Found{}, err
	}
	found, err := s.searchPage(ctx, r, req, q)
	for try := 0; try < store.MaxRetries && !r.scope.bodyGone; try++ {
		if !errors.Is(err, cloakroom.ErrStaleSchema) && !s.access.SchemaOutdated(ctx, r.caller.Rules, err) {
			break
		}
		if err = s.reauthorizeRead(ctx, r, req); err == nil {
			found, err = s.searchPage(ctx, r, req, q)
		}
	}
	if err != nil {
		return api.Found{}, s.access.Refuse(r.entry, err)
	}
	r.entry.Asked, r.entry.Found = len(found.IDs), len(found.IDs)
	if err := s.gate.Record(ctx, &r.entry, found.IDs, nil); err != nil {
		return api.Found{}, err
	}
	subjects.Withheld = r.withheld
	if len(q.Fields) > 0 && len(found.IDs) > 0 {
		securemem.Do(func() { err = r.decryptPage(r.ids, subjects) })
	}
	found.IDs = slices.Clone(found.IDs) // r.hits is wiped when the search returns
	return found, err
}

// pageSearch is the state of the search for one page.
type pageSearch struct {
	*scan.Scan
	s        *Service
	req      *api.Request
	read     *read          // reads only the searched fields
	domains  policy.Domains // of the pseudonyms that it returns
	entry    *gate.Entry
	ids      []cloakroom.Pseudonym        // ids of the page so far
	at       []store.Position             // the position of each id
	rows     map[store.Position]*scan.Row // in a sorted search, what each hit was sorted by
	canaries []store.Position             // those that were reported
}

// searchPage finds one page. If the caller asks for values, it leaves their records in r.
func (s *Service) searchPage(ctx context.Context, r *read, req *api.Request, q *api.Search) (api.Found, error) {
	searched := searchedFields(r.caller.Rules, q)
	f := searched[0]
	granted := func(name []byte) bool { return slices.Contains(r.fields, r.caller.Rules.Field(name)) }
	if len(q.Fields) > 0 && !slices.ContainsFunc(q.Fields, granted) {
		return api.Found{}, cloakroom.Because(cloakroom.ErrDenied, access.NotForFields(actions.Search, "all of those to show, under this purpose")) // as for a resolve
	}
	order, err := newOrder(r, req, q)
	if err != nil {
		return api.Found{}, err
	}
	query, text, err := s.newQuery(ctx, searched, q)
	if err != nil {
		return api.Found{}, err
	}
	closeQuery := sync.OnceFunc(query.Close)
	defer closeQuery()
	if err := checkSlowCount(r.fields, q.Limit); err != nil {
		return api.Found{}, err
	}
	r.hits = emptyIDs(r.hits, q.Limit)[:q.Limit]
	x := pageSearch{
		Scan:    s.searcher.NewScan(query, f.SearchField(q.Contains), [][]byte{text}, store.ReadOptions{Level: req.Level, Waits: r.waits}),
		s:       s,
		req:     req,
		read:    s.reads.get(),
		domains: r.searchedDomains(),
		entry:   &r.entry,
		ids:     r.hits[:0],
		at:      make([]store.Position, 0, q.Limit),
	}
	defer s.reads.put(x.read)
	x.read.caller, x.read.scope.hidden, x.read.waits = r.caller, q.Hidden, append(x.read.waits[:0], r.waits...)
	x.read.scope.candidates = true
	x.read.fields = append(x.read.fields[:0], searched...)
	c, err := s.decryptCursor(r, f, q)
	if err != nil {
		return api.Found{}, err
	}
	x.At = c.after
	if order != nil {
		order.After = c.row
	}
	if err := x.find(ctx, f, q, order, r.domain); err != nil {
		return api.Found{}, err
	}
	closeQuery() // it holds guarded memory, and a large answer or a slow value may have to wait
	cut, err := x.charge(ctx, c.binding, f.Unique && !q.Contains)
	if err != nil {
		return api.Found{}, err
	}
	// A page that ends at a hit always has a cursor. Otherwise it would tell whether hidden people match too.
	full := cut || len(x.ids) == q.Limit
	if full {
		x.At = x.at[len(x.ids)-1]
	}
	c.after, c.row = x.At, x.rows[x.At]
	c.incomplete = c.incomplete || x.leftOut()
	found := api.Found{IDs: x.ids, States: x.states(), Complete: !c.incomplete && (x.Done() || full)}
	if len(q.Fields) > 0 && len(x.ids) > 0 {
		lost, err := s.readValues(ctx, r, req, &found)
		if err != nil {
			return api.Found{}, err
		}
		found.Complete, c.incomplete = found.Complete && !lost, c.incomplete || lost
	}
	if found.Complete && len(x.ids) == 0 && len(q.Cursor) == 0 && query.Unclear != nil {
		return api.Found{}, query.Unclear
	}
	if !x.Done() {
		found.Cursor = s.encryptCursor(&c)
	}
	return found, s.access.CheckView(r.caller.Rules, 0)
}

// find fills the page. If a search for a whole unique value finds nobody under the lease, it asks the leaders, because a replica
// may lag. The rest of the request is then linearizable.
func (x *pageSearch) find(ctx context.Context, f *access.Field, q *api.Search, order *scan.Order, domain cloakroom.Domain) error {
	rules := x.read.caller.Rules
	leaders := x.AtLevel(cloakroom.Linearizable)
	var err error
	switch {
	case order != nil:
		err = x.fillInOrder(ctx, order, q.Limit)
	case isLogin(rules, f, x.req, q):
		err = x.fillLogin(ctx, domain, q.Limit)
	default:
		err = x.fill(ctx, q.Limit, q.Limit)
	}
	if err != nil || x.req.Level == cloakroom.Linearizable || !isLookUp(rules, f, q) {
		return err
	}
	if len(x.ids) > 0 || !x.Done() || x.leftOut() {
		return nil // the answer does not say that nobody has the value
	}
	x.req.Level = cloakroom.Linearizable
	x.Scan = leaders
	if order != nil {
		order.After = nil
		return x.fillInOrder(ctx, order, q.Limit)
	}
	if !q.Hidden {
		x.leaveOutHidden(domain)
	}
	return x.fill(ctx, q.Limit, max(q.Limit, loginHits))
}

// charge charges the page's hits to the caller's budget, and drops those that do not fit. It reports whether the page must end as
// if more hits followed. query is a keyed hash of the query, and unique says that at most one person can match.
func (x *pageSearch) charge(ctx context.Context, query cloakroom.Pseudonym, unique bool) (cut bool, err error) {
	n := len(x.ids)
	if unique {
		err = x.s.gate.ChargeMatch(ctx, x.entry, query, x.ids...)
	} else {
		n, cut, err = x.s.gate.ChargeHits(ctx, x.entry, query, x.ids)
	}
	x.ids = slices.Delete(x.ids, n, len(x.ids))
	return cut, err
}

// fill finds hits until the page is full, all shards are done, or the time is over. Its first round asks for want hits.
func (x *pageSearch) fill(ctx context.Context, limit, want int) error {
	// If the caller may see few of the hits, later rounds ask for more.
	for ; !x.Done() && len(x.ids) < limit; want = min(4*want, scan.MaxRound) {
		if err := x.take(ctx, x.Next(ctx, want), limit); err != nil {
			return err
		}
		if x.Elapsed() > pageTimeout || ctx.Err() != nil {
			break
		}
	}
	return nil
}

// leftOut reports whether the scan has reached a shard that failed or may have lost people.
func (x *pageSearch) leftOut() bool {
	for _, shard := range x.s.cluster.Directory().Shards {
		if shard.Loss != nil {
			x.Skip(shard.ID)
		}
	}
	return x.SkippedAny()
}

// take adds the hits that the caller may see to the page, until the page is full. It reports canaries and leaves them
// out, because a read of one could get an honest caller suspended.
func (x *pageSearch) take(ctx context.Context, hits []store.Position, limit int) error {
	ids, from, err := x.pseudonyms(ctx, hits)
	defer clear(ids)
	if err != nil || len(ids) == 0 {
		return err
	}
	r := x.read
	if err := x.s.fetchRecords(ctx, r, x.req, ids, false); errors.Is(err, cloakroom.ErrUnavailable) {
		x.Skip(hits[0].Shard)
		return nil
	} else if err != nil {
		return err
	}
	securemem.Do(func() {
		for i := 0; i < len(ids) && len(x.ids) < limit && err == nil; i++ {
			hit := hits[from[i]]
			var matches bool
			if r.states[i] == unreachable {
				x.Skip(hit.Shard)
			} else if matches, err = r.matches(i, x.Query); matches && !x.reportCanary(hit) {
				x.ids, x.at = append(x.ids, ids[i]), append(x.at, hit)
			}
		}
	})
	return err
}

// reportCanary reports whether a hit is a canary. It raises the alarm once, also if the leaders find the canary again.
func (x *pageSearch) reportCanary(hit store.Position) bool {
	if slices.Contains(x.canaries, hit) {
		return true
	}
	if !x.s.gate.Trail.ReportCanary(&x.entry.Entry, hit.Token) {
		return false
	}
	x.canaries = append(x.canaries, hit)
	return true
}

// pseudonyms returns the pseudonyms of the hits in the domain of the search, and for each its position in
// hits.
func (x *pageSearch) pseudonyms(ctx context.Context, hits []store.Position) (ids []cloakroom.Pseudonym, from []int, err error) {
	names := slices.Clone(hits)
	if len(x.s.cluster.Directory().Domains) > 1 {
		x.inDomain(ctx, names)
	}
	var tokens []cloakroom.RecordToken
	for i := range names {
		if names[i].Token != (cloakroom.RecordToken{}) {
			tokens, from = append(tokens, names[i].Token), append(from, i)
		}
	}
	ids = make([]cloakroom.Pseudonym, len(tokens))
	return ids, from, x.s.records.IDsOf(cloakroom.SubjectField, tokens, ids)
}

// inDomain replaces each subject token with the token of a pseudonym in x.domains, or with zero if
// there is none. It reads at the consistency of the scan.
func (x *pageSearch) inDomain(ctx context.Context, names []store.Position) {
	how := x.Consistency()
	var secondaries []store.Position
	var owners []int
	records, failed := x.s.store.ReadPositions(ctx, how, names)
	for i := range names {
		subject, err := command.DecodeSubject(records.At(i))
		if err == nil && x.domains.Has(subject.Domain) {
			continue
		}
		for _, secondary := range subject.Links.Secondaries() {
			secondaries = append(secondaries, store.Position{Shard: names[i].Shard, Token: secondary})
			owners = append(owners, i)
		}
		names[i].Token = cloakroom.RecordToken{}
	}
	records, failedToo := x.s.store.ReadPositions(ctx, how, secondaries)
	for k, i := range owners {
		if secondary, err := command.DecodeSubject(records.At(k)); err == nil && x.domains.Has(secondary.Domain) {
			names[i].Token = secondaries[k].Token
		}
	}
	for _, shard := range append(failed, failedToo...) {
		x.Skip(shard)
	}
}

// readValues fetches the requested fields into r, and removes from found the people who have gone since they
// were verified. It reports whether a shard failed.
func (s *Service) readValues(ctx context.Context, r *read, req *api.Request, found *api.Found) (failed bool, err error) {
	r.shown = append(emptyIDs(r.shown, len(found.IDs)), found.IDs...)
	if err := s.fetchHits(ctx, r, req); err != nil {
		return false, err
	}
	found.IDs = found.IDs[:0]
	for i, id := range r.ids {
		if r.states[i] != absent && r.states[i] != unreachable {
			found.IDs = append(found.IDs, id)
		}
	}
	return slices.Contains(r.states, unreachable), nil
}

// fetchHits is [Service.fetchPeople] for the hits in r.shown. It does not retry under a newer schema, because the
// whole page must then be searched again.
func (s *Service) fetchHits(ctx context.Context, r *read, req *api.Request) error {
	r.beginFetch(req)
	for {
		r.keepRequestedFields()
		err := s.fetchRecords(ctx, r, req, r.shown, false)
		err = s.finishFetch(ctx, r, req, err)
		if errors.Is(err, errWaited) {
			if err := s.decideRead(r, req); err != nil {
				return err
			}
		} else if !errors.Is(err, errCut) {
			return err
		}
	}
}

// keepRequestedFields leaves out the fields that were only searched or sorted by.
func (r *read) keepRequestedFields() {
	for at := len(r.fields) - 1; at >= 0; at-- {
		if !slices.ContainsFunc(r.query.Fields, func(name []byte) bool { return string(name) == r.fields[at].Name }) {
			r.openers[at].Close()
			r.fields = slices.Delete(r.fields, at, at+1)
			r.openers = slices.Delete(r.openers, at, at+1)
		}
	}
}
