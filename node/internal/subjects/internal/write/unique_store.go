package write

import (
	"context"
	"crypto/rand"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/internal/wait"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/search"
	"cloakroom/node/internal/subjects/internal/store"
	"cloakroom/node/internal/unique"
	"cloakroom/securemem"
)

// uniqueTimeout bounds each step that needs every shard, so that a write can say why it failed.
const uniqueTimeout = 3 * time.Second

var (
	errShardDown = cloakroom.Because(cloakroom.ErrUnavailable,
		"a new value of a unique field needs every shard, and one does not answer")
	errMayBeHeld = cloakroom.Because(cloakroom.ErrUnavailable,
		"a shard has lost subjects, and one of them may have this unique value: an operator has to accept the loss")
)

// holder is a person who has a unique value.
type holder struct {
	store.Position
	record command.SubjectRecord
	stored cloakroom.RecordToken // record token of the value

	awaitsErasure bool
}

// proposeEach proposes n commands. done gets each result. It waits beyond uniqueTimeout only while their shards keep
// their leaders, because the commits are then merely slow.
func (x *reserver) proposeEach(ctx context.Context, n int, item func(i int) (cloakroom.ShardID, command.Command),
	done func(i int, r command.Result, err error)) {
	shards := make([]cloakroom.ShardID, n)
	commands := make([]command.Command, n)
	for i := range n {
		shards[i], commands[i] = item(i)
	}
	ctx, cancel := wait.WithExtensions(ctx, uniqueTimeout, x.w.Cluster.WatchShardLeaders(shards))
	defer cancel()
	built := func(i int) (cloakroom.ShardID, command.Command) { return shards[i], commands[i] }
	x.w.Store.ProposeToShards(ctx, n, built, done)
}

// Reserve implements [unique.Store]. If a shard has another reservation, the next step sees it.
func (x *reserver) Reserve(ctx context.Context, candidates []*unique.Candidate) {
	x.proposeEach(ctx, len(candidates),
		func(i int) (cloakroom.ShardID, command.Command) {
			return candidates[i].Shard, candidates[i].Command(command.Forward)
		},
		func(i int, _ command.Result, err error) { candidates[i].Err = err })
	for _, c := range candidates {
		if c.Err != nil {
			x.w.noteUnread(c.Shard, unwritten(c.Err)) // do not wait for that shard again
		}
	}
}

// Remove implements [unique.Store].
func (x *reserver) Remove(ctx context.Context, list []unique.Reservation) error {
	errs := make([]error, len(list))
	x.proposeEach(ctx, len(list),
		func(i int) (cloakroom.ShardID, command.Command) {
			return list[i].Shard, list[i].Command(command.Unforward)
		},
		func(i int, _ command.Result, err error) { errs[i] = err })
	return firstError(errs)
}

// firstError returns the first of errs that is not nil, or nil.
func firstError(errs []error) error {
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}

// readLinearizable reads positions linearizably. It fails if any shard fails.
func (x *reserver) readLinearizable(ctx context.Context, at []store.Position) (command.Records, error) {
	ctx, cancel := context.WithTimeout(ctx, uniqueTimeout)
	defer cancel()
	records, failed := x.w.Store.ReadPositions(ctx, store.Linearizable, at)
	if len(failed) > 0 {
		return records, errShardDown
	}
	return records, nil
}

// Reservations implements [unique.Store].
func (x *reserver) Reservations(ctx context.Context, candidates []*unique.Candidate) ([][]unique.Reservation, error) {
	at := make([]store.Position, 0, len(x.w.rules.View.Shards)*len(candidates))
	for _, shard := range x.w.rules.View.Shards {
		for _, c := range candidates {
			at = append(at, store.Position{Shard: shard.ID, Token: c.Token})
		}
	}
	records, err := x.readLinearizable(ctx, at)
	found := make([][]unique.Reservation, len(candidates))
	for k, p := range at {
		if r, there := command.DecodeReservation(p.Token, records.At(k)); there {
			found[k%len(candidates)] = append(found[k%len(candidates)], unique.Reservation{Shard: p.Shard, Reservation: r})
		}
	}
	return found, err
}

// CheckHolders implements [unique.Store].
func (x *reserver) CheckHolders(ctx context.Context, candidates []*unique.Candidate) error {
	x.holders = map[cloakroom.RecordToken][]holder{}
	err := x.eachField(ctx, func(f *access.Field, query *search.Query) error {
		var values [][]byte
		securemem.Do(func() {
			for _, c := range candidates {
				if v := x.candidates[c.Token].value; v.field == f {
					values = append(values, v.value)
					query.AddValue(v.value)
				}
			}
		})
		sc := x.w.Searcher.NewScan(query, f.SearchField(false), values, store.Linearizable)
		sc.BuildTimeout = uniqueTimeout
		hits, err := sc.All(ctx)
		if err != nil {
			return err
		}
		return x.noteHolders(ctx, f, query, hits)
	})
	lost := x.hasLoss()
	for _, c := range candidates {
		if v := x.candidates[c.Token].value; x.taken(v) {
			c.Err = cloakroom.ErrValueTaken
		} else if lost && !x.restores(v) {
			c.Err = errMayBeHeld
		}
	}
	return err
}

// restores reports whether v may be the value of a lost person who comes back. Its item only creates a person under a given
// pseudonym, as an import of lost people does. Or it fills an empty field of somebody with a login.
func (x *reserver) restores(v *uniqueValue) bool {
	d := &x.w.drafts[v.item]
	if x.w.items[v.item].HasID && d.command.Flags&command.CreateOnly != 0 {
		return true
	}
	fills := slices.ContainsFunc(d.values, func(own value) bool { return own.field == v.field && !own.replaces })
	return fills && len(x.w.Cluster.LoginsOf(d.command.Subject)) > 0
}

// noteHolders reads the hits, and adds those with an unexpired value to x.holders.
func (x *reserver) noteHolders(ctx context.Context, f *access.Field, query *search.Query, hits []store.Position) error {
	if len(hits) == 0 {
		return nil
	}
	var at []store.Position
	awaitsErasure := make([]bool, len(hits))
	held := make([]bool, len(hits))
	for i, hit := range hits {
		id, err := x.w.Records.IDOf(cloakroom.SubjectField, hit.Token)
		if err != nil {
			return err
		}
		stored, err := x.w.Records.Token(f.Number, id)
		if err != nil {
			return err
		}
		at = append(at, hit, store.Position{Shard: hit.Shard, Token: stored})
		awaitsErasure[i] = x.w.Store.AwaitsErasure(id)
		held[i] = awaitsErasure[i] && x.w.Store.HoldOf(x.w.Cluster.Directory(), x.w.Records.Slot(id), hit.Token) != nil
	}
	records, err := x.readLinearizable(ctx, at)
	var lapsed []int
	securemem.Do(func() {
		for i := 0; i < len(hits) && err == nil; i++ {
			subject, gone := command.DecodeSubject(records.At(2 * i))
			encrypted := records.At(2*i + 1)
			if gone != nil || encrypted == nil {
				continue
			}
			subject.Held = subject.Held || held[i]
			h := holder{hits[i], subject, at[2*i+1].Token, awaitsErasure[i]}
			var token cloakroom.RecordToken
			value, unreadable := query.Open(&h.stored, encrypted)
			if unreadable == nil {
				token = x.w.Records.ValueToken(f.Number, query.ExactForm(value))
			}
			if _, lives := f.LiveHeader(encrypted, records.Time); lives {
				x.holders[token] = append(x.holders[token], h)
				err = unreadable
			} else if c := x.candidates[token]; c == nil || !x.isOwn(c.value, &h) {
				lapsed = append(lapsed, i)
			}
		}
	})
	if err != nil || x.readOnly {
		return err
	}
	for _, i := range lapsed {
		x.lapsed.fields.Add(f.Number)
		x.lapsed.addOwner(hits[i].Token, hits[i].Token)
	}
	return x.newVersions(ctx, hits, lapsed, &records)
}

// newVersions gives a new version to people whose value has expired. A concurrent write that saw the value unexpired
// would otherwise renew it without a reservation. The new version makes that write fail. The person who is to get
// the value is not among them: a renewal makes no duplicate there, and this write may expect their version.
func (x *reserver) newVersions(ctx context.Context, hits []store.Position, lapsed []int,
	records *command.Records) error {
	errs := make([]error, len(lapsed))
	x.proposeEach(ctx, len(lapsed), func(k int) (cloakroom.ShardID, command.Command) {
		subject, _ := command.DecodeSubject(records.At(2 * lapsed[k]))
		c := command.Command{
			Kind:        command.Expire,
			Flags:       command.HasExpected,
			Expected:    subject.Version,
			Value:       command.NewVersion,
			Subject:     hits[lapsed[k]].Token,
			SchemaEpoch: x.w.rules.View.Schema.Epoch,
			Provisional: subject.IsProvisional(), // fail if Claim ran meanwhile, which keeps the version
		}
		_, _ = rand.Read(c.Version[:]) // never fails
		return hits[lapsed[k]].Shard, c
	}, func(k int, r command.Result, err error) {
		switch {
		case err != nil, r.Code == command.Done, r.Code == command.Held:
			errs[k] = err
		case r.Code == command.StaleSchema:
			errs[k] = cloakroom.ErrStaleSchema
		default:
			errs[k] = unique.ErrContended
		}
	})
	return firstError(errs)
}

// taken reports whether a person other than the item's has the value. The person from whom the item moves the value
// does not count.
func (x *reserver) taken(v *uniqueValue) bool {
	return slices.ContainsFunc(x.holders[v.token], func(h holder) bool {
		return !x.isOwn(v, &h) && h.Token != x.w.drafts[v.item].from
	})
}

// isOwn reports whether h is the person of v's item. The item may name the holder by a secondary pseudonym or source
// that the write has not resolved yet: the shard refuses that write, and it is retried.
func (x *reserver) isOwn(v *uniqueValue, h *holder) bool {
	own := x.w.drafts[v.item].command.Subject
	if h.awaitsErasure { // a node of 0.12.0 can take the source from such a holder at any time, so the links do not count
		return h.Token == own
	}
	p := x.w.person
	for i := range h.record.Links.Len() {
		_, link := h.record.Links.At(i)
		isOwnSource := p != nil && !p.Known && link == p.Handle
		if link == own || isOwnSource {
			return true
		}
	}
	return h.Token == own
}
