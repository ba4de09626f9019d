package revert

import (
	"context"
	"crypto/subtle"
	"iter"
	"slices"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/internal/dates"
	"cloakroom/internal/sysapi"
	"cloakroom/node/audittrail"
	"cloakroom/node/record"
	"cloakroom/node/subjects/internal/store"
	"cloakroom/securemem"
)

const batchBytes = 128 << 10

// batches yields the chosen people in groups that have one shard, and fit into one proposal.
func (r *run) batches(chosen func(*person) bool) iter.Seq[[]*person] {
	return func(yield func([]*person) bool) {
		rest := slices.DeleteFunc(slices.Clone(r.people), func(p *person) bool { return !chosen(p) })
		for len(rest) > 0 {
			n := 0
			for size := 0; n < min(len(rest), store.BatchSize) && rest[n].Shard == rest[0].Shard && size < batchBytes; n++ {
				size += rest[n].Size()
			}
			if !yield(rest[:n]) {
				return
			}
			rest = rest[n:]
		}
	}
}

func (p *person) changes() bool { return len(p.Values) > 0 }

func (r *run) compare(ctx context.Context) error {
	scratch, err := r.Searcher.Memory.Pool().Get(ctx, 2*record.MaxRecordBytes)
	if err != nil {
		return err
	}
	defer scratch.Release()
	r.rules = r.Access.Rules() // the upload may have taken long
	for people := range r.batches(func(*person) bool { return true }) {
		k, tokens := store.Batch{Rules: r.rules}, make([]cloakroom.Token, len(people))
		for i, p := range people {
			tokens[i] = p.Token
		}
		err := k.Read(ctx, r.Store, people[0].Shard, cloakroom.Linearizable, tokens)
		for i := 0; i < len(people) && err == nil; i++ {
			err = r.comparePerson(people[i], &k, i, scratch.Bytes())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// comparePerson works out what a revert of p, subject i of the batch, would change. It ignores other principals' writes.
func (r *run) comparePerson(p *person, k *store.Batch, i int, scratch []byte) error {
	p.head, _ = k.Subject(i)
	p.head.Links, p.expired = slices.Clone(p.head.Links), dates.Passed(p.head.Expiry, k.Records.Time)
	p.old, _ = command.DecodeSubject(r.old[p.Token])
	if p.head.Erased || p.old.Erased {
		p.note(sysapi.SkipErased)
		return nil
	}
	p.scheduled = r.lists(p, func(d *sysapi.Damage) bool { return hasName(d.Actions, scheduleErase) })
	p.takenOver = r.namesAction(p, "source-takeover")
	if slices.ContainsFunc([]string{"tie", "replace-source", cancelErase, audittrail.ActionTakeBack}, func(action string) bool { return r.namesAction(p, action) }) {
		p.note(sysapi.SkipCannotUndo)
	}
	if r.backupOf(p.Token) == nil || p.old.IsZero() || p.old.Alias || !p.head.IsZero() && p.head.Domain != p.old.Domain {
		if p.head.IsZero() || r.lists(p, func(d *sysapi.Damage) bool { return len(d.Fields) > 0 }) {
			p.note(sysapi.SkipNotInBackup)
		}
		return nil
	}
	p.expiries = map[cloakroom.Token]uint32{}
	for c, number := range r.rules.Declared {
		at := k.Row(i) + 1 + c
		if err := r.compareField(p, store.Value{Field: r.rules.ByNumber[number], Token: k.Tokens[at]}, k.Records.At(at), k.Records.Time, scratch); err != nil {
			return err
		}
	}
	switch {
	case k.Held(i, &p.head):
		p.skip(sysapi.SkipHeld, nil)
	case p.head.IsProvisional() || p.old.IsProvisional():
		p.skip(sysapi.SkipProvisional, nil)
	}
	p.skip(sysapi.SkipExpired, func(v store.Value) bool {
		return v.Encrypted != nil && dates.Passed(v.Field.ExpiryOf(&v.Header), k.Records.Time)
	})
	return nil
}

// compareField adds v to p.Values or p.equal, if the order asks for it. current is its record at the shard time now.
func (r *run) compareField(p *person, v store.Value, current []byte, now uint64, scratch []byte) (err error) {
	header, lives := v.Field.LiveHeader(current, now)
	if lives {
		p.expiries[v.Token] = header.Expiry
	}
	takenOver := p.scheduled && v.Field.Unique && !lives && p.head.SignUp&command.ValueTaken != 0
	if !takenOver && !r.listsField(p, v.Field.Name) {
		return nil
	}
	from := r.backupOf(v.Token)
	if from == nil {
		p.note(sysapi.SkipNotInBackup, v.Field.Name)
		return nil
	}
	if old, lived := v.Field.LiveHeader(r.old[v.Token], uint64(from.Created)); lived {
		v.Header, v.Encrypted = old, r.old[v.Token]
	}
	same := v.Encrypted == nil && !lives
	if v.Encrypted != nil && current != nil && header.Expiry == v.Header.Expiry {
		same, err = r.sameValue(&v, current, scratch)
	}
	if same {
		p.equal = append(p.equal, v)
	} else {
		p.Values = append(p.Values, v)
	}
	return err
}

func (r *run) sameValue(v *store.Value, current, scratch []byte) (same bool, err error) {
	securemem.Do(func() {
		var a, b []byte
		if a, _, err = r.Records.Open(scratch[:0], v.Token, v.Field.Number, v.Encrypted); err == nil {
			b, _, err = r.Records.Open(scratch[:len(v.Encrypted)], v.Token, v.Field.Number, current)
		}
		same = subtle.ConstantTimeCompare(a, b) == 1
	})
	return same, err
}
