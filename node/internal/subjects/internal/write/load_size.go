package write

import (
	"context"

	"cloakroom"
	"cloakroom/internal/actions"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/policy"
	"cloakroom/node/internal/subjects/internal/store"
)

const reasonGrowsTooLarge = "would bring the subject's values to over 64 KiB in all"

// checkSizes refuses items that keep stored values and so would make their subject too
// large. A subject that is too large already may change if it does not grow.
func (w *write) checkSizes(ctx context.Context) error {
	if w.rules.MaxBytes <= cloakroom.MaxSubjectBytes {
		return nil
	}
	var faults cloakroom.Faults
	for i := range w.items {
		kept, added := w.effect(i)
		if kept == (policy.Fields{}) || added == 0 || !w.pending(i) || w.unread[w.drafts[i].shard] != nil {
			continue
		}
		switch over, err := w.growsTooLarge(ctx, i, kept, added); {
		case err != nil && w.Batch:
			w.noteUnread(w.drafts[i].shard, err)
		case err != nil:
			return err
		case over:
			faults = append(faults, cloakroom.Fault{Item: w.faultItem(i), Reason: reasonGrowsTooLarge})
		}
	}
	if len(faults) > 0 {
		return faults
	}
	return nil
}

// onlyCreates reports whether the item can create a subject, but never change a stored one.
func (w *write) onlyCreates(item *api.Deposit) bool {
	if w.person != nil {
		return !w.person.Known
	}
	return !item.HasID || w.IfAbsent || w.caller.AddsOnly
}

// effect returns the live fields whose stored values item i leaves alone, and the bytes
// of the values that it writes.
func (w *write) effect(i int) (kept policy.Fields, added int) {
	item := &w.items[i]
	if w.onlyCreates(item) {
		return policy.Fields{}, 0
	}
	p := w.person
	adds := p != nil && p.now.Lives
	var named policy.Fields
	for j := range item.Fields {
		f := w.drafts[i].values[j].field
		if adds && p.now.Has.Has(f.Number) {
			continue
		}
		named.Add(f.Number)
		if item.Fields[j].Kind != api.Null {
			added += f.StoredSize(len(item.Fields[j].Value))
		}
	}
	for _, number := range w.rules.Live {
		if named.Has(number) {
			continue
		}
		if adds || w.Action == actions.Update || !w.drafts[i].dropped.Has(number) {
			kept.Add(number)
		}
	}
	return kept, added
}

// growsTooLarge reports whether item i makes its subject grow beyond the limit. It reads the stored records,
// and decrypts them for their exact length only near the limit.
func (w *write) growsTooLarge(ctx context.Context, i int, kept policy.Fields, added int) (bool, error) {
	live := w.rules.Live
	id := w.drafts[i].id
	tokens := make([]cloakroom.RecordToken, len(live))
	for k, number := range live {
		var err error
		if tokens[k], err = w.Records.Token(number, id); err != nil {
			return false, err
		}
	}
	how := store.ReadOptions{Level: w.req.Level, Waits: w.waits}
	if w.Action == actions.Update {
		how = store.Linearizable // no older than the version that the patch expects
	}
	records, err := w.Store.ReadSlot(ctx, how, w.Records.Slot(id), tokens...)
	if err != nil || added+len(records.Buf) <= cloakroom.MaxSubjectBytes {
		return false, err
	}
	_, secondary := w.targets[i]
	domainChecked := secondary || w.person != nil
	before := 0
	after := added
	for k, number := range live {
		// Skip values that the shard will not let this write change, or the refusal would reveal their size.
		h, lives := w.rules.ByNumber[number].LiveHeader(records.At(k), records.Time)
		otherDomain := !domainChecked && h.Domain != w.drafts[i].domain
		if !lives || otherDomain {
			continue
		}
		n, err := w.Records.ValueLen(tokens[k], number, records.At(k))
		if err != nil {
			return false, err
		}
		before += n
		if kept.Has(number) {
			after += n
		}
	}
	return after > cloakroom.MaxSubjectBytes && after > before, nil
}
