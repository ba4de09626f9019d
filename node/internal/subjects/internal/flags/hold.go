package flags

import (
	"context"
	"errors"
	"slices"

	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/node/internal/subjects/internal/store"
)

// A legal hold is stored twice. The directory's flag outlives the loss of a shard. The bit in the subject
// record stops writes, including those that were in flight when the hold was placed.

func changesHold(cmd directory.SetFlags) bool {
	return slices.ContainsFunc(slices.Concat(cmd.Lift, cmd.Place), func(f directory.Flag) bool { return f.Kind == directory.LegalHold })
}

// Held reports whether the directory has a hold for a person.
func (m *Manager) Held(p *Person) bool {
	return m.Cluster.Directory().Flags.Has(p.Slot, p.Token, directory.LegalHold)
}

// Protected is [Manager.Held] for a step that would remove data. See [store.Store.HoldOf].
func (m *Manager) Protected(p *Person) bool {
	return m.Store.HoldOf(m.Cluster.Directory(), p.Slot, p.Token) != nil
}

var errHoldChanged = errors.New("the hold keeps changing")

func holdChanged(err error) bool { return errors.Is(err, errHoldChanged) }

// CopyHold copies the person's hold from the directory to the shard. It then checks the directory again,
// because a concurrent call may have changed the hold.
func (m *Manager) CopyHold(ctx context.Context, p *Person) (result command.Result, err error) {
	err = store.Try(store.MaxRetries, holdChanged, func() (err error) {
		result, err = m.copyHoldOnce(ctx, p)
		return err
	})
	return result, err
}

func (m *Manager) copyHoldOnce(ctx context.Context, p *Person) (command.Result, error) {
	c := command.Command{Kind: command.Hold}
	p.Record.Held = m.Held(p)
	if p.Record.Held {
		c.Value = 1
	}
	result, err := m.proposeToAll(ctx, p, c)
	if err == nil {
		err = m.Access.CheckView(m.Access.Rules(), 0)
	}
	if err == nil && p.Record.Held != m.Held(p) {
		return command.Result{}, errHoldChanged
	}
	return result, err
}
