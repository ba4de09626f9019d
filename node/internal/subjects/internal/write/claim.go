package write

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/internal/dates"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/subjects/internal/store"
)

// claimant is one person of a claim.
type claimant struct {
	store.Position
	id      cloakroom.Pseudonym
	list    *[]cloakroom.Pseudonym // the list of api.Claimed to which id will be appended
	command command.Command
}

// Claim gives provisional people the retention of the schema, and changes nothing about others. It checks only the
// caller's domains, and audits nothing.
func (wr *Writer) Claim(ctx context.Context, c *access.Caller,
	ids []cloakroom.Pseudonym) (done api.Claimed, err error) {
	people := make([]claimant, len(ids))
	defer clear(people)
	var pending []*claimant
	for i, id := range ids {
		p := &people[i]
		p.id = id
		p.list = &done.Unavailable
		p.Shard = c.Rules.View.ShardOf(wr.Records.Slot(id))
		if p.Token, err = wr.Records.Token(cloakroom.SubjectField, id); err != nil {
			return done, err
		}
		pending = append(pending, p)
	}
	for try := 0; try < store.MaxRetries && len(pending) > 0; try++ {
		slices.SortFunc(pending, func(a, b *claimant) int { return cmp.Compare(a.Shard, b.Shard) })
		provisional := wr.findProvisional(ctx, c, pending, &done)
		if pending, err = wr.draftClaims(ctx, provisional, &done); err != nil {
			return done, err
		}
		wr.Store.ProposeToShards(ctx, len(pending),
			func(i int) (cloakroom.ShardID, command.Command) { return pending[i].Shard, pending[i].command },
			func(i int, r command.Result, err error) {
				if err != nil || r.Code != command.Done {
					pending[i].list = &done.Unavailable
				}
			})
		// Keep the people whose command has failed. The next round finds the cause.
		pending = slices.DeleteFunc(pending, func(p *claimant) bool { return p.list != &done.Unavailable })
	}
	for _, p := range people {
		if *p.list == nil {
			*p.list = make([]cloakroom.Pseudonym, 0, len(ids)) // growing would leave copies that nothing wipes
		}
		*p.list = append(*p.list, p.id)
	}
	return done, nil
}

// findProvisional returns the people who are still provisional. For the others, it sets the list of done that
// reports them.
func (wr *Writer) findProvisional(ctx context.Context, c *access.Caller, people []*claimant,
	done *api.Claimed) (provisional []*claimant) {
	ctx, cancel := context.WithTimeout(ctx, uniqueTimeout) // leaves time for the shards that answer
	defer cancel()
	at := make([]store.Position, len(people))
	for i, p := range people {
		at[i] = p.Position
	}
	records, failed := wr.Store.ReadPositions(ctx, store.Linearizable, at)
	for i, p := range people {
		head, err := command.DecodeSubject(records.At(i))
		f := store.Subject{Domain: head.Domain, Record: head, Time: records.Time}
		if head.Secondary {
			f, err = wr.Store.Find(ctx, c.Rules, nil, p.id)
		}
		secondaryUnread := head.Secondary && err != nil
		if secondaryUnread || slices.Contains(failed, p.Shard) {
			continue // the person stays unavailable
		}
		visible := f.VisibleTo(c)
		switch {
		case visible && wr.Store.AwaitsErasure(cmp.Or(f.ID, p.id)), visible && f.Record.Erased:
			p.list = &done.Missing
		case !visible || dates.Passed(f.Record.Expiry, f.Time):
			if errors.Is(wr.Store.NotFoundError(p.id), cloakroom.ErrNotFound) { // otherwise the person may be lost
				p.list = &done.Missing
			}
		case f.Record.IsProvisional():
			provisional = append(provisional, p)
		default:
			p.list = claimedList(&f.Record, done)
		}
	}
	return provisional
}

// claimedList returns the list of done that reports a claimed person with this subject record.
func claimedList(head *command.SubjectRecord, done *api.Claimed) *[]cloakroom.Pseudonym {
	if head.SignUp&command.ValueTaken != 0 {
		return &done.ValueTaken
	}
	return &done.IDs
}

// draftClaims reads the people's records, and returns those whom it could read. Each has its claim command, and
// points to the list of done that reports the person if the command succeeds.
func (wr *Writer) draftClaims(ctx context.Context, people []*claimant,
	done *api.Claimed) (drafted []*claimant, err error) {
	for from, to := 0, 0; from < len(people); from = to {
		var tokens []cloakroom.RecordToken
		for ; to < len(people) && people[to].Shard == people[from].Shard && len(tokens) < store.BatchSize; to++ {
			tokens = append(tokens, people[to].Token)
		}
		k := store.Batch{Rules: wr.Access.Rules()}
		if k.Read(ctx, wr.Store, people[from].Shard, cloakroom.Linearizable, tokens) != nil {
			continue
		}
		for i, p := range people[from:to] {
			head, _ := k.Subject(i) // the shard refuses the command if the person has gone
			if p.command, err = wr.claimCommand(&k, i, &head); err != nil {
				return nil, err
			}
			p.list = claimedList(&head, done)
			drafted = append(drafted, p)
		}
	}
	return drafted, nil
}

// claimCommand encrypts the values of subject i again, with the expiries that an ordinary deposit would have given
// them.
func (wr *Writer) claimCommand(batch *store.Batch, i int, head *command.SubjectRecord) (command.Command, error) {
	c := batch.Command(command.Reseal, i, head)
	c.Provisional = true
	c.Expiry = head.Expiry
	// keepFrom returns when the retention of f ends if it counts from start, and extends the subject's expiry to that.
	keepFrom := func(start uint32, f *access.Field) (end uint32) {
		if f.MaxRetention > 0 {
			end = dates.UnixAfter(dates.FromUnix(start), f.MaxRetention)
		}
		if dates.Outlasts(end, c.Expiry) {
			c.Expiry = end
		}
		return end
	}
	for v := range batch.Values(i) {
		h := v.Header
		start := h.Written
		if !h.Fine || v.EndedBy(batch.Now()) { // an expiry in whole days already comes from the schema
			continue
		}
		if v.Field.RetentionFrom == directory.Collection {
			start = h.Collected
		}
		h.Expiry = keepFrom(start, v.Field)
		h.Fine = v.Field.MaxRetention < 2*dates.Day
		encrypted, err := wr.Records.Reseal(v.Token, v.Field.Number, v.Encrypted, h)
		if err != nil {
			return c, err
		}
		c.Fields = append(c.Fields, command.Field{Token: v.Token, Record: encrypted})
	}
	if head.SignUp&command.ValueTaken != 0 {
		// Keep a person who may have no value left, so that they can get a new one.
		for _, f := range batch.Rules.Unique {
			keepFrom(batch.Now(), f)
		}
	}
	c.SortFields()
	return c, nil
}
