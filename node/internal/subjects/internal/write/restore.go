package write

import (
	"context"
	"errors"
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

// Restored is a subject that gets values which are encrypted already.
type Restored struct {
	store.Position
	Values  []store.Value         // one without a record clears its field
	Command command.Command       // writes Values
	From    cloakroom.RecordToken // a subject that may have the unique values too, because it loses them afterwards
}

// Size returns the bytes of the records.
func (p *Restored) Size() (n int) {
	for _, v := range p.Values {
		n += len(v.Encrypted)
	}
	return n
}

// Holder has the record tokens of a subject and of one of its unique fields.
type Holder struct {
	Subject, Field cloakroom.RecordToken
	Releases       bool // the subject awaits erasure, so its value can be taken over
}

// Holders finds the other subjects that have a unique value of these people. Both results are keyed by the token of that value's
// record. indexed has a token that is the same for equal values. Holders changes nothing.
func (wr *Writer) Holders(ctx context.Context, rules *access.Rules, people []*Restored) (found map[cloakroom.RecordToken]Holder, indexed map[cloakroom.RecordToken]cloakroom.RecordToken, _ error) {
	found = map[cloakroom.RecordToken]Holder{}
	indexed = map[cloakroom.RecordToken]cloakroom.RecordToken{}
	ctx = securemem.WithAccount(ctx)
	return found, indexed, wr.withUniqueValues(ctx, rules, people, func(x *reserver) error {
		var candidates []*unique.Candidate
		x.readOnly = true
		x.candidates = map[cloakroom.RecordToken]*candidate{}
		for k, v := range x.values {
			c := &candidate{value: &x.values[k]}
			c.Token, x.candidates[v.token], candidates = v.token, c, append(candidates, &c.Candidate)
		}
		err := x.CheckHolders(ctx, candidates)
		for _, v := range x.values {
			indexed[v.stored] = v.token
			for _, h := range x.holders[v.token] {
				if h.stored != v.stored {
					found[v.stored] = Holder{h.Token, h.stored, h.awaitsErasure && !h.record.Held}
				}
			}
		}
		return err
	})
}

// Restore reserves the people's unique values, proposes their commands, and returns an error for each. It neither
// authorizes nor audits.
func (wr *Writer) Restore(ctx context.Context, rules *access.Rules, people []*Restored) ([]error, error) {
	errs, err := wr.restoreOnce(ctx, rules, people)
	// A revert that was killed leaves reservations behind. The first attempt fails on them, and removes them.
	var again []*Restored
	var at []int
	for i := range errs {
		if errors.Is(errs[i], unique.ErrContended) {
			again = append(again, people[i])
			at = append(at, i)
		}
	}
	if len(again) > 0 {
		second, retryErr := wr.restoreOnce(ctx, rules, again)
		for k, i := range at {
			if retryErr != nil {
				errs[i] = retryErr // the results of the other people still hold
			} else {
				errs[i] = second[k]
			}
		}
	}
	return errs, err
}

// restoreOnce is one attempt of [Writer.Restore].
func (wr *Writer) restoreOnce(ctx context.Context, rules *access.Rules, people []*Restored) ([]error, error) {
	errs := make([]error, len(people))
	ctx = securemem.WithAccount(ctx)
	return errs, wr.withUniqueValues(ctx, rules, people, func(x *reserver) error {
		if len(x.values) > 0 {
			defer x.release(ctx)
			x.acquire(ctx)
		}
		drafts := x.w.drafts
		wr.Store.ProposeToShards(ctx, len(people),
			func(i int) (cloakroom.ShardID, command.Command) { return drafts[i].shard, drafts[i].command },
			func(i int, r command.Result, err error) {
				switch {
				case err != nil:
					errs[i] = err
				case drafts[i].refusal != nil:
					errs[i] = drafts[i].refusal
				default:
					errs[i] = r.Err(command.Put)
				}
				x.w.results[i].Err = errs[i]
			})
		return nil
	})
}

// withUniqueValues calls use with a reserver that has the people's unique values in guarded memory.
func (wr *Writer) withUniqueValues(ctx context.Context, rules *access.Rules, people []*Restored, use func(*reserver) error) error {
	x, size := &reserver{w: &write{Writer: wr, rules: rules, items: make([]api.Deposit, len(people)), results: make([]api.Deposited, len(people))}}, 1
	for i, p := range people {
		x.w.drafts = append(x.w.drafts, draft{shard: p.Shard, command: p.Command, from: p.From})
		x.w.drafts[i].command.Fields = slices.Clone(p.Command.Fields) // a copy, because a refusal clears the fields
		for _, v := range p.Values {
			if v.Encrypted != nil && slices.Contains(rules.Unique, v.Field) {
				x.values, size = append(x.values, uniqueValue{item: i, field: v.Field, value: v.Encrypted, stored: v.Token}), size+len(v.Encrypted)
			}
		}
	}
	buffer, err := wr.Searcher.Memory.Pool().Get(ctx, size)
	if err != nil {
		return err
	}
	defer buffer.Release()
	free := buffer.Bytes()
	err = x.eachField(ctx, func(f *access.Field, query *search.Query) (err error) {
		securemem.Do(func() {
			for k := 0; k < len(x.values) && err == nil; k++ {
				if v, encrypted := &x.values[k], x.values[k].value; v.field == f {
					v.value, _, err = wr.Records.Open(free[:0], v.stored, f.Number, encrypted)
					v.token, free = wr.Records.ValueToken(f.Number, query.ExactForm(v.value)), free[len(encrypted):]
				}
			}
		})
		return err
	})
	if err != nil {
		return err
	}
	return use(x)
}
