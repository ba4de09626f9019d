package takeback

import (
	"context"
	"crypto/rand"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/node/internal/audittrail"
	"cloakroom/node/internal/subjects/internal/access"
	"cloakroom/node/internal/subjects/internal/store"
)

// repeatErasures erases from the person each field that was erased on a successor, unless its value is newer. It covers
// retired fields, and empty ones, which a backup could fill again.
func (m *move) repeatErasures(ctx context.Context) error {
	rules := m.Access.Rules()
	for _, number := range rules.Declared {
		if m.found.ErasedElsewhere(m.plan.Token, number).IsZero() {
			continue
		}
		if err := m.repeatErasure(ctx, rules, rules.ByNumber[number]); err != nil {
			return err
		}
	}
	return nil
}

func (m *move) repeatErasure(ctx context.Context, rules *access.Rules, f *access.Field) error {
	now, own, err := m.ReadValue(ctx, &m.plan.Person, f)
	if err != nil {
		return err
	}
	if !now.Lives {
		return store.ErrChanged
	}
	outdated, err := m.Outdated(ctx, &m.found, &m.plan.Person, &own)
	if err != nil {
		return err
	}
	if own.Encrypted != nil && !outdated {
		return nil
	}
	c := command.Command{Kind: command.Merge, Flags: command.HasExpected, Expected: now.Version, Subject: m.plan.Token,
		SchemaEpoch: rules.View.Schema.Epoch, Fields: []command.Field{{Token: own.Token}}}
	_, _ = rand.Read(c.Version[:]) // never fails
	// The row has the time of the receipt. With the present time, a repeated call would take a successor's later value for outdated.
	row := directory.Erasure{Subject: m.plan.Token, Fields: []cloakroom.FieldNumber{f.Number}, Version: directory.ReceiptVersion,
		At: m.found.ErasedElsewhere(m.plan.Token, f.Number).UnixMilli()}
	return m.audited(audittrail.ActionTakeBack, m.plan.ID, f, func() error {
		result, at, err := m.Store.ProposeOne(ctx, m.plan.Slot, c)
		if err != nil {
			return err
		}
		if err := result.Err(command.Merge); err != nil {
			return err
		}
		return m.Store.ConfirmErasure(ctx, at, row)
	})
}
