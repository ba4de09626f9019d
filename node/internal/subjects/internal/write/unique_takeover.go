package write

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/node/internal/subjects/internal/store"
	"cloakroom/node/internal/unique"
)

// takeOver frees the values of each item that was refused only because of people who are provisional or await
// erasure, and lets the item try again. The refusal of any other item names the first value that somebody keeps.
// It runs after the shard's answer, so a write that is repeated, or refused anyway, takes nothing.
func (x *reserver) takeOver(ctx context.Context) {
	for from, to := 0, 0; from < len(x.values); from = to {
		item := x.values[from].item
		for to < len(x.values) && x.values[to].item == item {
			to++
		}
		if _, refused := x.w.results[item].Err.(takenError); !refused {
			continue
		}
		values := x.values[from:to]
		if k := slices.IndexFunc(values, func(v uniqueValue) bool { return x.kept(&v) }); k >= 0 {
			x.w.results[item].Err = takenError{&values[k]}
			continue
		}
		taken := slices.DeleteFunc(slices.Clone(values), func(v uniqueValue) bool { return !x.taken(&v) })
		if err := x.free(ctx, taken); err != nil {
			x.w.results[item].Err = unwritten(err)
		} else {
			x.w.results[item].Err = unique.ErrContended // makes the item try again
		}
	}
}

// kept reports whether v is taken, and cannot be taken over.
func (x *reserver) kept(v *uniqueValue) bool {
	return x.taken(v) && slices.ContainsFunc(x.holders[v.token], func(h holder) bool { return x.keepsValue(h, v.item) })
}

// keepsValue reports whether h keeps a unique value that an item wants. Only a person without a legal hold loses it,
// and only if they await erasure, or are provisional and in one of the caller's domains. A caller that may only add
// people takes nothing from somebody who awaits erasure, because that would end their chance to come back.
func (x *reserver) keepsValue(h holder, item int) bool {
	if h.record.Held {
		return true
	}
	if h.awaitsErasure {
		return x.w.caller.AddsOnly
	}
	yields := h.record.IsProvisional() && x.w.caller.Grant.Domains.Has(h.record.Domain) && !x.w.items[item].NoTakeover
	return !yields
}

// free removes values from their holders, unless a holder was claimed or changed meanwhile. The next attempt sees that.
func (x *reserver) free(ctx context.Context, values []uniqueValue) error {
	for _, v := range values {
		for _, h := range x.holders[v.token] {
			entry := x.w.entry
			id, err := x.w.Records.IDOf(cloakroom.SubjectField, h.Token)
			if err != nil {
				return err
			}
			x.w.Gate.Trail.ReportCanary(&entry.Entry, h.Token)
			entry.Action = "unique-takeover"
			entry.Fields = []string{v.field.Name}
			entry.Cleared = []string{v.field.Name}
			entry.Asked = 1
			entry.Subjects = []cloakroom.Pseudonym{id}
			defer clear(entry.Subjects)
			if err := x.w.Gate.Intent(ctx, &entry); err != nil {
				return err
			}
			err = x.w.Gate.Finish(&entry, x.removeValue(ctx, id, &h))
			if err != nil && !errors.Is(err, store.ErrChanged) && !errors.Is(err, cloakroom.ErrHeld) {
				return err
			}
		}
	}
	return nil
}

// removeValue removes a unique value from its holder, unless the holder has changed since it was read.
func (x *reserver) removeValue(ctx context.Context, id cloakroom.Pseudonym, h *holder) error {
	if h.awaitsErasure {
		return x.w.Store.Release(ctx, id, h.record.Version, &h.stored)
	}
	c := command.Command{
		Kind:        command.Expire,
		Provisional: true,
		Flags:       command.HasExpected,
		Expected:    h.record.Version,
		Value:       command.NewVersion,
		Subject:     h.Token,
		SchemaEpoch: x.w.rules.View.Schema.Epoch,
		Fields:      []command.Field{{Token: h.stored}},
	}
	_, _ = rand.Read(c.Version[:]) // never fails
	results, _, err := x.w.Cluster.Propose(ctx, h.Shard, []command.Command{c})
	if err == nil && results[0].Code != command.Done {
		return store.ErrChanged
	}
	return err
}
