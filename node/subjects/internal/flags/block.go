package flags

import (
	"context"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/node/subjects/internal/store"
)

func (m *Manager) BlockOf(handle cloakroom.Token) directory.Flag {
	return directory.Flag{Slot: m.Records.HandleSlot(handle), Token: directory.ID(handle), Kind: directory.SourceBlock, Since: uint32(m.Now().Unix())}
}

// CheckNotBlocked refuses a source that is blocked and has no person. Call it after looking t up. A block is in force on every
// node before its person is erased, so a lookup that misses the erased person is then sure to see the block.
func (m *Manager) CheckNotBlocked(t *store.SourcePath) error {
	if t.Known {
		return nil
	}
	rules := m.Access.Rules()
	if rules.View.Flags.Has(m.Records.HandleSlot(t.Handle), t.Handle, directory.SourceBlock) {
		return cloakroom.ErrBlocked
	}
	return m.Access.CheckView(rules, 0)
}

// BlocksOf returns a block for each source of a person. The list is not nil.
func (m *Manager) BlocksOf(ctx context.Context, person *store.Subject) ([]directory.Flag, error) {
	refs, err := m.Store.ReferencesOf(ctx, person)
	if err != nil {
		return nil, err
	}
	blocks := []directory.Flag{}
	for _, ref := range refs {
		handle := ref.Handle
		if ref.Tied() {
			t, err := m.Store.Follow(ctx, store.Linearizable, ref.From)
			if err != nil {
				return nil, err
			}
			if (t.Known || t.AwaitsErasure) && (t.ID != person.ID || t.Forward == nil) {
				continue // the source now leads to another person, or is listed under its own reference
			}
			handle = ref.From
		}
		blocks = append(blocks, m.BlockOf(handle))
	}
	return blocks, nil
}
