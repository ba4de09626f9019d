package write

import (
	"context"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/internal/dates"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/budget"
	"cloakroom/node/internal/subjects/internal/store"
)

// ChargeErasure counts a person against the erase budgets of c, before c erases them or schedules that. found is the
// result of looking up id, and c must be allowed to see it. Erased and provisional people are free.
func (wr *Writer) ChargeErasure(ctx context.Context, c *access.Caller, id cloakroom.Pseudonym,
	found *store.Subject) error {
	if found.Record.Erased || found.Record.IsProvisional() {
		return nil
	}
	ids := []cloakroom.Pseudonym{id}
	defer clear(ids)
	return wr.spend(ctx, c, directory.EraseBudget, ids)
}

// ChargeChange counts a person against the change budgets of c.
func (wr *Writer) ChargeChange(ctx context.Context, c *access.Caller, id cloakroom.Pseudonym) error {
	ids := []cloakroom.Pseudonym{id}
	defer clear(ids)
	return wr.spend(ctx, c, directory.ChangeBudget, ids)
}

// charge counts the stored people whom this attempt would change, all or none. It never compares values, because the
// cost would confirm a guess. A person whom an earlier attempt has counted costs nothing more.
func (w *write) charge(ctx context.Context) error {
	var ids []cloakroom.Pseudonym
	for i := range w.drafts {
		if d := &w.drafts[i]; d.changes && w.unread[d.shard] == nil {
			if ids == nil {
				ids = make([]cloakroom.Pseudonym, 0, len(w.drafts)-i) // growing would leave copies that nothing wipes
			}
			ids = append(ids, d.callerID) // counting d.id would reveal that two pseudonyms are one person
		}
	}
	if ids == nil {
		return nil
	}
	defer clear(ids)
	if w.Receipt {
		if err := w.spend(ctx, w.caller, directory.EraseBudget, ids); err != nil {
			return err
		}
	}
	return w.spend(ctx, w.caller, directory.ChangeBudget, ids)
}

// changes reports whether item i would change the person with this subject record, which was read at the shard time
// now. It is false for a person whom the caller cannot see or replace, so that the charge does not reveal that they
// exist. It is false for a repeat with any body, which the shard refuses, or the charge would confirm a guess.
func (w *write) changes(i int, head *command.SubjectRecord, now uint64) bool {
	d := &w.drafts[i]
	if d.wroteLast || head.IsProvisional() {
		return false
	}
	if w.Action == actions.Update {
		return true
	}
	if w.caller.AddsOnly || w.items[i].Provisional != 0 || w.Store.AwaitsErasure(d.id) {
		return false
	}
	if head.Erased || head.Secondary || dates.Passed(head.Expiry, now) {
		return false // for a secondary pseudonym, the next attempt reads its target
	}
	_, bySecondary := w.targets[i]
	return head.Domain == d.domain || bySecondary || w.person != nil
}

// spend charges ids to the budgets of one kind that c has. A refusal does not tell a browser the principal's name.
func (wr *Writer) spend(ctx context.Context, c *access.Caller, kind directory.BudgetKind,
	ids []cloakroom.Pseudonym) error {
	view := c.Rules.View
	if view.AwaitsAcceptance() { // the only writes now are the erasures that a restore has lost
		return nil
	}
	err := wr.Gate.ChargeWrite(ctx, c.Principal, kind, view.PrincipalNamed(c.Principal).Grant.BudgetsOf(kind), ids)
	if over, refused := err.(*budget.Exceeded); refused && c.Browser != nil {
		over.Principal = ""
	}
	return err
}
