package flags

import (
	"context"
	"slices"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/node/internal/subjects/internal/store"
)

// The directory stores a person's flags, such as restrictions and legal holds, under the pseudonym that the person got first.
// Only the shard knows the person's pseudonyms in other domains (the secondary pseudonyms). The
// directory also links each secondary pseudonym of a flagged person to the first pseudonym, so that the flags still cover the
// secondary pseudonym after the shard is lost.

// NeedsLinks reports whether a person can have secondary pseudonyms.
func NeedsLinks(view *directory.View) bool {
	return len(view.Domains) > 1
}

// Link adds the missing links of those flagged people, who all belong to one shard.
func (m *Manager) Link(ctx context.Context, people ...Person) error {
	tokens := make([]cloakroom.RecordToken, len(people))
	for i := range people {
		tokens[i] = people[i].Token
	}
	records, err := m.Store.ReadSlot(ctx, store.Linearizable, people[0].Slot, tokens...)
	if err != nil {
		return err
	}
	list := &m.Cluster.Directory().Flags
	var missing []directory.Flag
	for i, p := range people {
		subject, err := command.DecodeSubject(records.At(i))
		if err != nil || subject.Erased {
			continue // the person is gone
		}
		first := list.First(p.Slot, p.Token)
		for _, secondary := range subject.Links.Secondaries() {
			if list.First(p.Slot, secondary) != first {
				missing = append(missing, directory.Flag{Slot: p.Slot, Token: directory.ID(secondary), Kind: directory.Link, First: directory.ID(first)})
			}
		}
	}
	for some := range slices.Chunk(missing, directory.MaxFlagChanges) {
		if _, err := m.propose(ctx, directory.SetFlags{Place: some}); err != nil {
			return err
		}
	}
	return nil
}

// LinkIfFlagged links p's secondary pseudonyms to p's first pseudonym in the directory, if p has flags.
func (m *Manager) LinkIfFlagged(ctx context.Context, p *Person) error {
	if !NeedsLinks(m.Cluster.Directory()) || len(m.Of(p)) == 0 {
		return nil
	}
	return m.Link(ctx, *p)
}

// proposeToAll proposes a command for a person and for each linked pseudonym, because an import after a loss
// turns those into separate subjects. It returns the result for the person.
func (m *Manager) proposeToAll(ctx context.Context, p *Person, c command.Command) (command.Result, error) {
	var commands []command.Command
	for _, c.Subject = range p.Tokens() {
		commands = append(commands, c)
	}
	results, _, err := m.Cluster.Propose(ctx, m.Cluster.Directory().ShardOf(p.Slot), commands)
	if err != nil {
		return command.Result{}, err
	}
	return results[0], nil
}

// linkedErased reports whether all pseudonyms that are linked to a person are erased.
func (m *Manager) linkedErased(ctx context.Context, p *Person) bool {
	if len(p.linked) == 0 {
		return true
	}
	records, err := m.Store.ReadSlot(ctx, store.Linearizable, p.Slot, p.linked...)
	for i := 0; err == nil && i < len(p.linked); i++ {
		if mark, _ := command.DecodeSubject(records.At(i)); !mark.Erased {
			return false
		}
	}
	return err == nil
}
