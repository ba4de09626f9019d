package write

import (
	"context"
	"errors"
	"io"
	"slices"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/search"
	"cloakroom/node/internal/subjects/internal/store"
	"cloakroom/node/internal/unique"
	"cloakroom/securemem"
)

// uniqueValue is a value of a unique field that an item writes.
type uniqueValue struct {
	item   int
	field  *access.Field
	value  []byte                // in guarded memory
	stored cloakroom.RecordToken // record token of the field
	token  cloakroom.RecordToken // token under which the value is reserved
}

// reserver reserves the unique values for one attempt of a write. It implements [unique.Store].
type reserver struct {
	w          *write
	values     []uniqueValue // the items' unique values, in the order of the items
	candidates map[cloakroom.RecordToken]*candidate
	holders    map[cloakroom.RecordToken][]holder // keyed by the token of the value

	lapsed guesses // the people who had one of the values until it expired

	readOnly bool // the holders are only looked up, and no write follows
}

// candidate is a value for the first item that wants it.
type candidate struct {
	unique.Candidate
	value *uniqueValue
}

// withReservations reserves the unique values of a write and calls propose.
func (w *write) withReservations(ctx context.Context, propose func() error) error {
	for i := range w.drafts {
		d := &w.drafts[i]
		d.refusal = nil
		d.versionPinned = false
		d.command.Reserved = nil
		if w.Store.AwaitsErasure(d.id) {
			d.refuse(cloakroom.ErrErased)
		}
	}
	x := reserver{w: w}
	err := x.collect(ctx)
	if err != nil {
		for _, v := range x.values {
			w.drafts[v.item].refuse(err)
		}
	} else if len(x.values) > 0 {
		defer x.release(ctx)
		x.acquire(ctx)
	}
	err = propose()
	x.takeOver(ctx)
	x.reportTaken(ctx)
	x.reportLapsed(ctx)
	if !w.Batch {
		return w.results[0].Err
	}
	if retryable(err) {
		return err
	}
	if i := slices.IndexFunc(w.results, func(r api.Deposited) bool { return retryable(r.Err) }); i >= 0 {
		return w.results[i].Err
	}
	return err
}

// refuse records why an item's unique values could not be reserved. Its command is still proposed, but without
// values and with a reservation that does not exist, so the shard refuses it. The shard checks reservations last. So
// a retry of a successful write gets its original answer, and a write that fails for another reason does not reveal
// that a value is taken.
func (d *draft) refuse(err error) {
	if d.refusal != nil {
		return
	}
	d.refusal = unwritten(err)
	d.command.Reserved = []command.Reservation{{}}
	for i := range d.command.Fields {
		d.command.Fields[i].Record = nil
	}
}

// unwritten turns an unknown outcome into [cloakroom.ErrUnavailable]. It is for a step that cannot have stored the
// caller's values, so the caller may be told that the write did not happen.
func unwritten(err error) error {
	if errors.Is(err, cloakroom.ErrOutcomeUnknown) {
		return cloakroom.ErrUnavailable
	}
	return err
}

// collect lists the unique values that the write gives to people who do not have them yet.
func (x *reserver) collect(ctx context.Context) error {
	w := x.w
	for i := range w.items {
		if !w.pending(i) || w.drafts[i].refusal != nil {
			continue
		}
		for j, v := range w.drafts[i].values {
			value := &w.items[i].Fields[j]
			if !v.field.Unique || value.Kind == api.Null {
				continue
			}
			keptByLogin := w.person != nil && w.person.now.Has.Has(v.field.Number)
			if keptByLogin {
				continue
			}
			x.values = append(x.values, uniqueValue{item: i, field: v.field, value: value.Value})
		}
	}
	return x.dropUnchanged(ctx)
}

// eachField calls visit for each unique field that the write has values of.
func (x *reserver) eachField(ctx context.Context, visit func(f *access.Field, query *search.Query) error) error {
	for _, f := range x.w.rules.Unique {
		if !slices.ContainsFunc(x.values, func(v uniqueValue) bool { return v.field == f }) {
			continue
		}
		query, err := x.w.Searcher.NewQuery(ctx, f.SearchField(false), len(x.values))
		if err != nil {
			return err
		}
		err = visit(f, query)
		query.Close()
		if err != nil {
			return err
		}
	}
	return nil
}

// dropUnchanged computes the tokens of the values, and drops the values that their people already have. The
// write then expects the version that was read, and needs no other shard.
func (x *reserver) dropUnchanged(ctx context.Context) (err error) {
	w := x.w
	var asked []int // indexes into x.values, sorted by shard
	for k := range x.values {
		v := &x.values[k]
		if v.stored, err = w.space.token(x.w.Records, v.field.Number, v.item); err != nil {
			return err
		}
		if d := &w.drafts[v.item]; d.command.Flags&command.CreateOnly == 0 && !d.raced && w.unread[d.shard] == nil {
			asked = append(asked, k)
		}
	}
	slices.SortStableFunc(asked, func(a, b int) int {
		return int(w.drafts[x.values[a].item].shard) - int(w.drafts[x.values[b].item].shard)
	})
	var at []store.Position
	for _, k := range asked { // the subject first, so that its version is no newer than the value
		d := &w.drafts[x.values[k].item]
		at = append(at,
			store.Position{Shard: d.shard, Token: d.command.Subject},
			store.Position{Shard: d.shard, Token: x.values[k].stored})
	}
	records, _ := x.w.Store.ReadPositions(ctx, store.ReadOptions{Level: w.req.Level, Waits: w.waits}, at)
	err = x.eachField(ctx, func(f *access.Field, query *search.Query) (err error) {
		securemem.Do(func() {
			for k := range x.values {
				if v := &x.values[k]; v.field == f {
					v.token = x.w.Records.ValueToken(f.Number, query.ExactForm(v.value))
				}
			}
			for n := 0; n < len(asked) && err == nil; n++ {
				if v := &x.values[asked[n]]; v.field == f {
					err = x.keepIfUnchanged(v, query, records.At(2*n), records.At(2*n+1), records.Time)
				}
			}
		})
		return err
	})
	if err == nil {
		x.values = slices.DeleteFunc(x.values, func(v uniqueValue) bool { return v.value == nil })
	}
	return err
}

// keepIfUnchanged sets v.value to nil if the subject already has that value, which then needs no reservation. The
// command is made to expect the version that was read, in case the value changes meanwhile.
func (x *reserver) keepIfUnchanged(v *uniqueValue, query *search.Query, head, encrypted []byte, now uint64) error {
	d := &x.w.drafts[v.item]
	subject, err := command.DecodeSubject(head)
	expects := d.command.Flags&command.HasExpected != 0
	expectsOther := expects && d.command.Expected != subject.Version
	_, lives := v.field.LiveHeader(encrypted, now)
	if err != nil || !lives || expectsOther {
		return nil
	}
	value, err := query.Open(&v.stored, encrypted)
	if err != nil || x.w.Records.ValueToken(v.field.Number, query.ExactForm(value)) != v.token {
		return err
	}
	v.value = nil
	if !expects {
		d.command.Flags |= command.HasExpected
		d.command.Expected = subject.Version
		d.versionPinned = true
	}
	return nil
}

// makeCandidates fills x.candidates with a candidate for each value, and returns them in the order of the items. An item that
// repeats a value of an earlier item gets no candidates, and waits for the next attempt.
func (x *reserver) makeCandidates() []*unique.Candidate {
	x.candidates = map[cloakroom.RecordToken]*candidate{}
	var candidates []*unique.Candidate
	for from, to := 0, 0; from < len(x.values); from = to {
		item := x.values[from].item
		repeats := false
		for ; to < len(x.values) && x.values[to].item == item; to++ {
			if x.candidates[x.values[to].token] != nil {
				repeats = true
			}
		}
		if repeats {
			continue
		}
		for k := from; k < to; k++ {
			c := &candidate{value: &x.values[k]}
			c.Shard = x.w.drafts[item].shard
			c.Token = x.values[k].token
			if _, err := io.ReadFull(x.w.Random, c.ID[:]); err != nil {
				x.w.drafts[item].refuse(err)
			}
			x.candidates[c.Token] = c
			candidates = append(candidates, &c.Candidate)
		}
	}
	return candidates
}

// acquire reserves the unique values, and refuses each item that did not get all of its values.
func (x *reserver) acquire(ctx context.Context) {
	candidates := x.makeCandidates()
	unique.Acquire(ctx, x, candidates)
	for k := range x.values {
		if v := &x.values[k]; x.taken(v) {
			x.w.drafts[v.item].refuse(takenError{v})
		}
	}
	for k := range x.values {
		v := &x.values[k]
		d := &x.w.drafts[v.item]
		c := x.candidates[v.token]
		switch {
		case c == nil || c.value != v:
			d.refuse(unique.ErrContended)
		case c.Err != nil:
			d.refuse(c.Err)
		case d.refusal == nil:
			d.command.Reserved = append(d.command.Reserved, c.Reservation.Reservation)
			d.command.SortFields()
		}
	}
}

// release removes the reservations of the items that were not written. If that fails,
// the next writer of the value or the sweeper removes them.
func (x *reserver) release(ctx context.Context) {
	var left []unique.Reservation
	for _, c := range x.candidates {
		if item := c.value.item; x.w.results[item].Err != nil || x.w.drafts[item].refusal != nil {
			left = append(left, c.Reservation)
		}
	}
	_ = x.Remove(ctx, left)
}
