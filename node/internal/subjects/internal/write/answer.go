package write

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/node/audit"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/policy"
	"cloakroom/node/internal/subjects/internal/flags"
	"cloakroom/node/internal/subjects/internal/opaque"
)

// answer completes a write whose last attempt returned err. It audits the outcome, and returns the error for
// the caller.
func (w *write) answer(ctx context.Context, err error) error {
	if err != nil && w.loaded {
		w.nameRefused()
	}
	switch {
	case !w.audited:
		return w.Access.Refuse(w.entry, err)
	case w.auditErr != nil:
		return w.auditErr
	case err != nil && w.Batch && w.begun():
		w.refuseRest(err)
		err = nil
	}
	if err == nil && w.Action == actions.Update && !w.drafts[0].ignored {
		err = w.confirmRemovals(ctx)
	}
	if err == nil {
		err = w.keepLogin(ctx)
	}
	if err == nil {
		err = w.recordCleared(ctx)
	}
	if err == nil {
		err = w.renewHolds(ctx)
		w.linkNewSecondary(ctx)
		w.renew(ctx)
	}
	for i := range w.results {
		result := &w.results[i]
		result.Version = w.Store.VersionIn(w.drafts[i].domain, result.Version)
		if result.Err != nil {
			w.entry.Missing++
		} else {
			w.entry.Found++
		}
	}
	w.LastRules = w.rules
	w.FieldNames = w.entry.Fields
	if w.retry {
		w.FieldNames = w.rules.Names(w.named)
	}
	opaque.Codec{Keys: w.Keys}.SetReplyIndex(w.req, w.at)
	if err != nil {
		return w.Gate.Finish(&w.entry, err)
	}
	return w.auditSuccess()
}

// nameRefused makes the audit entry of a failed write name the stored people whose state the failure may tell.
func (w *write) nameRefused() {
	if p := w.person; p != nil && (p.Known || p.AwaitsErasure) {
		clear(w.entry.Subjects)
		w.entry.Subjects = []cloakroom.Pseudonym{p.ID}
		if p.idStored {
			w.entry.Subjects[0] = p.callerID
		}
		return
	}
	if w.audited { // the entry names every item
		return
	}
	for i := range w.items {
		if !w.items[i].HasID {
			continue
		}
		if w.entry.Subjects == nil {
			w.entry.Subjects = make([]cloakroom.Pseudonym, 0, len(w.items)) // growing would leave copies that nothing wipes
		}
		w.entry.Subjects = append(w.entry.Subjects, w.items[i].ID)
	}
}

// writtenDrafts sets in each draft what the audit log says about it, and returns the drafts that succeeded.
func (w *write) writtenDrafts() []*draft {
	p := w.person
	knownPerson := p != nil && p.Known
	unchangedLogin := p != nil && p.now.Lives && p.idStored && len(w.at) == 0
	written := make([]*draft, 0, len(w.drafts))
	for i := range w.results {
		d := &w.drafts[i]
		result := &w.results[i]
		if result.Created && w.person == nil {
			d.cleared = policy.Fields{}
		}
		switch {
		case unchangedLogin, d.ignored:
			d.effect = audit.EffectNone
		case d.command.Provisional, result.Created && !knownPerson:
			d.effect = audit.EffectCreated
		}
		d.origin = w.originOf(i)
		if result.Err == nil {
			d.callerID = result.ID // a retry may have drawn another id
			written = append(written, d)
		}
	}
	return written
}

// auditSuccess audits the people who were written. A batch gets one entry for each effect, origin and set of cleared
// fields.
func (w *write) auditSuccess() error {
	written := w.writtenDrafts()
	if p := w.person; p != nil && len(w.at) > 0 {
		// Leave out the fields that a login has kept, or a revert would treat them as written.
		w.entry.Fields = w.rules.Names(w.named.Without(p.now.Has))
	}
	compare := func(a, b *draft) int {
		return cmp.Or(
			slices.Compare(a.cleared[:], b.cleared[:]),
			cmp.Compare(a.effect, b.effect),
			cmp.Compare(a.origin, b.origin),
		)
	}
	slices.SortStableFunc(written, compare)
	w.entry.Subjects = w.entry.Subjects[:0]
	w.entry.Cleared = nil
	for k, d := range written {
		startsEntry := k == 0 || compare(d, written[k-1]) != 0
		if startsEntry {
			if k > 0 && w.Gate.Finish(&w.entry, nil) != nil {
				return cloakroom.ErrOutcomeUnknown
			}
			w.entry.Subjects = w.entry.Subjects[:0]
			w.entry.Cleared = w.rules.Names(d.cleared)
			w.entry.Effect = d.effect
			w.setOrigin(d.origin)
		}
		w.entry.Subjects = append(w.entry.Subjects, d.callerID)
	}
	return w.Gate.Finish(&w.entry, nil)
}

// begun reports whether some item was written, or may have been.
func (w *write) begun() bool {
	return slices.ContainsFunc(w.results, func(r api.Deposited) bool {
		return r.Err == nil || errors.Is(r.Err, cloakroom.ErrOutcomeUnknown)
	})
}

// refuseRest fails the pending items with err.
func (w *write) refuseRest(err error) {
	for i := range w.results {
		if w.pending(i) {
			w.results[i].Err = err
		}
	}
}

// confirmRemovals confirms the erasure of the fields that a patch set to null, if any. It also does so for a
// replayed patch.
func (w *write) confirmRemovals(ctx context.Context) error {
	var removed policy.Fields
	for i := range w.items[0].Fields {
		if w.items[0].Fields[i].Kind == api.Null {
			removed.Add(w.drafts[0].values[i].field.Number)
		}
	}
	onlyMoved := w.moved && w.base.IsProvisional()
	if removed == (policy.Fields{}) || len(w.at) == 0 || onlyMoved {
		return nil
	}
	if w.caller.OnlySchedules() { // at most a revertible row, so that a backup can still undo this caller's removals
		return w.Store.ConfirmErasure(ctx, w.at[0])
	}
	// The shard's time lags, and the replacement of a source compares this time with the receipts of another person.
	at := max(int64(w.baseTime), w.Now().UnixMilli())
	erasure := directory.Erasure{Subject: w.drafts[0].command.Subject, At: at}
	for _, number := range w.rules.Declared {
		if removed.Has(number) {
			erasure.Fields = append(erasure.Fields, number)
		}
	}
	return w.confirmErasure(ctx, erasure)
}

// renewHolds copies legal holds from the directory to the shard, for people whom this write may have recreated after
// a loss.
func (w *write) renewHolds(ctx context.Context) error {
	ordinaryLogin := w.person != nil && !w.person.returns
	if ordinaryLogin || w.Cluster.Directory().Flags.Count(directory.LegalHold) == 0 {
		return nil
	}
	for i := range w.drafts {
		d := &w.drafts[i]
		p := flags.Person{Slot: w.Records.Slot(d.id), Token: d.command.Subject}
		if w.results[i].Err == nil && w.Flags.Held(&p) {
			if _, err := w.Flags.CopyHold(ctx, &p); err != nil {
				return flags.Unconfirmed(err)
			}
		}
	}
	return nil
}

// linkNewSecondary extends the person's flags in the directory to the secondary pseudonym that a login has just added.
// The login succeeds even if this fails, and the shard's leader then does it later.
func (w *write) linkNewSecondary(ctx context.Context) {
	if p := w.person; p == nil || !p.Known || p.idStored {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, renewTimeout)
	defer cancel()
	p := flags.Person{Slot: w.person.Slot, Token: w.drafts[0].command.Subject}
	if err := w.Flags.LinkIfFlagged(ctx, &p); err != nil {
		w.Logger.Warn("cannot link a new pseudonym to its flags", "error", err)
	}
}
