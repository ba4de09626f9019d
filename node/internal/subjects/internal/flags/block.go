package flags

import (
	"context"
	"slices"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/signin"
	"cloakroom/node/internal/subjects/internal/store"
)

func (m *Manager) BlockOf(handle cloakroom.RecordToken) directory.Flag {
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
	sources, err := m.Store.SourcesOf(ctx, person)
	blocks := []directory.Flag{}
	for _, source := range sources {
		blocks = append(blocks, m.BlockOf(source.Handle))
	}
	return blocks, err
}

// BlocksOwned returns the blocks that an erasure of the person has placed on their present sources.
func (m *Manager) BlocksOwned(ctx context.Context, p *Person) (owned []directory.Flag, _ error) {
	list := &m.Cluster.Directory().Flags
	if list.Count(directory.SourceBlock) == 0 || p.Record.Erased {
		return nil, nil
	}
	blocks, err := m.BlocksOf(ctx, &p.Subject)
	for _, b := range blocks {
		if f := list.Get(b.Slot, cloakroom.RecordToken(b.Token), directory.SourceBlock); f != nil && f.First == directory.ID(p.Token) {
			owned = append(owned, *f)
		}
	}
	return owned, err
}

// RefusesLogin reports whether a person's flags hide even their scheduled erasure from a login. purpose is that of
// the call, or "". Unlike [Restricts], it lets somebody who objects to a newsletter learn the date.
func RefusesLogin(list []directory.Flag, purpose string) bool {
	return slices.ContainsFunc(list, func(f directory.Flag) bool {
		return f.Purpose != "" && (f.Purpose == purpose || f.Purpose == signin.Purpose || f.Purpose == directory.AnyPurpose)
	})
}
