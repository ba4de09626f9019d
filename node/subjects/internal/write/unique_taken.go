package write

import (
	"context"
	"crypto/subtle"
	"maps"
	"slices"

	"cloakroom"
	"cloakroom/internal/problem"
	"cloakroom/node/policy"
)

// reportTaken charges and audits the items that were refused only because another person has their value.
// Such a refusal reveals that somebody other than the item's person has the value.
func (x *reserver) reportTaken(ctx context.Context) {
	w, entry := x.w, x.w.entry
	var items []int
	var counted []cloakroom.Pseudonym
	var fields policy.Fields
	holders := map[cloakroom.Token]bool{}
	for k := range x.values {
		v := &x.values[k]
		if w.results[v.item].Err != (takenError{v}) {
			continue
		}
		question := v.token
		if d := &w.drafts[v.item]; d.existing {
			subtle.XORBytes(question[:], question[:], d.command.Subject[:])
		}
		items, counted = append(items, v.item), append(counted, cloakroom.Pseudonym(question))
		fields.Add(v.field.Number)
		for _, h := range x.holders[v.token] {
			holders[h.Token] = true
		}
	}
	if len(items) == 0 {
		return
	}
	for token := range holders {
		w.Gate.Trail.ReportCanary(&entry.Entry, token)
	}
	entry.Action, entry.Fields, entry.Cleared = "unique-check", w.rules.Names(fields), nil
	entry.Asked, entry.Found, entry.Subjects = len(items), len(holders), make([]cloakroom.Pseudonym, len(holders))
	defer clear(entry.Subjects)
	err := w.Records.IDsOf(cloakroom.SubjectField, slices.Collect(maps.Keys(holders)), entry.Subjects)
	if err == nil {
		err = w.Gate.Write(context.Background(), &entry, problem.Outcome(cloakroom.ErrValueTaken))
	}
	if err == nil {
		err = w.chargeTaken(ctx, items, counted)
	}
	for i := 0; i < len(items) && err != nil; i++ {
		w.results[items[i]].Err = err
	}
}

// chargeTaken charges one id for each of the items, in their order, as single writes would. The items that do not fit
// get the budget's refusal.
func (w *write) chargeTaken(ctx context.Context, items []int, ids []cloakroom.Pseudonym) error {
	if !w.Batch {
		return w.Gate.Charge(ctx, &w.entry, ids...)
	}
	var distinct []cloakroom.Pseudonym
	unpaid := map[cloakroom.Pseudonym]bool{}
	for _, id := range ids {
		if !unpaid[id] {
			distinct, unpaid[id] = append(distinct, id), true
		}
	}
	paid, over, err := w.Gate.ChargeSome(ctx, &w.entry, distinct)
	if err != nil || over == nil {
		return err
	}
	for _, id := range distinct[:paid] {
		delete(unpaid, id)
	}
	refusal, entry := *over, w.entry
	refusal.Oversized = false // a smaller batch would not fit either
	entry.Asked, entry.Subjects, entry.Cleared = 0, nil, nil
	for i, item := range items {
		if unpaid[ids[i]] {
			w.results[item].Err = &refusal
			entry.Asked++
		}
	}
	return w.Gate.Write(context.Background(), &entry, problem.Outcome(&refusal))
}

// takenError refuses a value of a unique field. It names the field, so a form can mark its input.
type takenError struct{ *uniqueValue }

func (e takenError) Error() string { return e.Unwrap().Error() }

func (e takenError) Unwrap() error {
	return cloakroom.Because(cloakroom.ErrValueTaken, "the field "+e.field.Name+" is unique")
}

func (e takenError) Faults() cloakroom.Faults {
	return cloakroom.Faults{{Item: -1, Field: e.field.Name, Reason: "is already in use"}}
}
