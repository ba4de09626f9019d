package subjects

import (
	"context"

	"cloakroom"
	"cloakroom/node/api"
	"cloakroom/node/policy"
)

const reasonGrowsTooLarge = "would bring the subject's values to over 64 KiB in all"

// checkSizes refuses items that keep stored values and so would make their subject too
// large. A subject that is too large already may change if it does not grow.
func (s *Service) checkSizes(ctx context.Context, w *write) error {
	if w.rules.maxBytes <= cloakroom.MaxSubjectBytes {
		return nil
	}
	var faults cloakroom.Faults
	for i := range w.items {
		kept, added := w.effect(i)
		if kept == noFields || added == 0 || !w.pending(i) || w.unread[w.drafts[i].shard] != nil {
			continue
		}
		switch over, err := s.growsTooLarge(ctx, w, i, kept, added); {
		case err != nil && w.batch:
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

// effect returns the live fields whose stored values item i leaves alone, and the bytes
// of the values that it writes.
func (w *write) effect(i int) (kept policy.Fields, added int) {
	item, p := &w.items[i], w.person
	if p != nil && !p.known || p == nil && (!item.HasID || w.req.IfAbsent || w.caller.addsOnly) {
		return noFields, 0 // it only creates
	}
	adds := p != nil && p.now.lives
	var named policy.Fields
	for j := range item.Fields {
		if number := w.drafts[i].values[j].field.Number; !adds || !p.now.has.Has(number) {
			named.Add(number)
			if item.Fields[j].Kind != api.Null {
				added += len(item.Fields[j].Value)
			}
		}
	}
	for _, number := range w.rules.live {
		if !named.Has(number) && (adds || w.action == policy.Update || !w.caller.grant.Fields.Has(number)) {
			kept.Add(number)
		}
	}
	return kept, added
}

// growsTooLarge reports whether item i makes its subject grow beyond the limit. It reads the stored records,
// and decrypts them for their exact length only near the limit.
func (s *Service) growsTooLarge(ctx context.Context, w *write, i int, kept policy.Fields, added int) (bool, error) {
	live, id := w.rules.live, w.drafts[i].id
	tokens := make([]cloakroom.Token, len(live))
	for k, number := range live {
		var err error
		if tokens[k], err = s.records.Token(number, id); err != nil {
			return false, err
		}
	}
	how := consistency{w.req.Level, w.waits}
	if w.action == policy.Update {
		how = linearizable // no older than the version that the patch expects
	}
	records, err := s.readSlot(ctx, how, s.records.Slot(id), tokens...)
	if err != nil || added+len(records.Buf) <= cloakroom.MaxSubjectBytes {
		return false, err
	}
	before, after := 0, added
	for k, number := range live {
		if _, lives := w.rules.fields[number].liveHeader(records.At(k), records.Time); !lives {
			continue
		}
		n, err := s.records.ValueLen(tokens[k], number, records.At(k))
		if err != nil {
			return false, err
		}
		if before += n; kept.Has(number) {
			after += n
		}
	}
	return after > cloakroom.MaxSubjectBytes && after > before, nil
}
