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

// reportTaken charges and audits the items that were refused only because another person has their value. Such a
// refusal reveals that somebody other than the item's person has the value. So each distinct question, a value together
// with the existing person who wants it, counts as one person against the read budget.
func (x *reserver) reportTaken(ctx context.Context) {
	w := x.w
	entry := w.entry
	var items []int
	var counted []cloakroom.Pseudonym
	var fields policy.Fields
	holders := map[cloakroom.RecordToken]bool{}
	for k := range x.values {
		v := &x.values[k]
		if w.results[v.item].Err != (takenError{v}) {
			continue
		}
		question := v.token
		if d := &w.drafts[v.item]; d.existing {
			subtle.XORBytes(question[:], question[:], d.command.Subject[:])
		}
		items = append(items, v.item)
		counted = append(counted, cloakroom.Pseudonym(question))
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
	entry.Action = "unique-check"
	entry.Fields = w.rules.Names(fields)
	entry.Cleared = nil
	entry.Asked = len(items)
	entry.Found = len(holders)
	entry.Subjects = make([]cloakroom.Pseudonym, len(holders))
	defer clear(entry.Subjects)
	err := w.Records.IDsOf(cloakroom.SubjectField, slices.Collect(maps.Keys(holders)), entry.Subjects)
	if err == nil {
		err = w.Gate.Write(context.Background(), &entry, problem.Outcome(cloakroom.ErrValueTaken))
	}
	if err == nil {
		err = w.chargeTaken(ctx, items, counted)
	}
	if err != nil {
		for _, item := range items {
			w.results[item].Err = err
		}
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
			distinct = append(distinct, id)
			unpaid[id] = true
		}
	}
	paid, over, err := w.Gate.ChargeSome(ctx, &w.entry, distinct)
	if err != nil || over == nil {
		return err
	}
	for _, id := range distinct[:paid] {
		delete(unpaid, id)
	}
	refusal := *over
	refusal.Oversized = false // a smaller batch would not fit either
	entry := w.entry
	entry.Asked = 0
	entry.Subjects = nil
	entry.Cleared = nil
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
