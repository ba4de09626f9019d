package subjects

import (
	"context"
	"errors"
	"slices"

	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
)

// A legal hold is stored twice. The directory's flag outlives the loss of a shard. The bit in the subject
// record stops writes, including those that were in flight when the hold was placed.

func changesHold(cmd directory.SetFlags) bool {
	return slices.ContainsFunc(slices.Concat(cmd.Lift, cmd.Place), func(f directory.Flag) bool { return f.Kind == directory.LegalHold })
}

// holdFlagged reports whether the directory has a hold for a person.
func (r Rights) holdFlagged(p *flagged) bool {
	return r.s.cluster.Directory().Flags.Has(p.slot, p.token, directory.LegalHold)
}

// copyHold copies the person's hold from the directory to the shard. It then checks the directory again,
// because a concurrent call may have changed the hold.
func (r Rights) copyHold(ctx context.Context, p *flagged) (command.Result, error) {
	for range writeRetries {
		c := command.Command{Kind: command.Hold}
		if p.record.Held = r.holdFlagged(p); p.record.Held {
			c.Value = 1
		}
		result, err := r.proposeToAll(ctx, p, c)
		if err == nil {
			err = r.s.checkView(r.s.currentRules(), 0)
		}
		if err != nil || p.record.Held == r.holdFlagged(p) {
			return result, err
		}
	}
	return command.Result{}, errors.New("the hold keeps changing")
}

// renewHolds puts people back under their hold if a write has brought them back after a loss.
func (r Rights) renewHolds(ctx context.Context, w *write) error {
	if w.person != nil || r.s.cluster.Directory().Flags.Count(directory.LegalHold) == 0 {
		return nil
	}
	for i := range w.drafts {
		d := &w.drafts[i]
		p := flagged{slot: r.s.records.Slot(d.id), token: d.command.Subject}
		if w.results[i].Err == nil && r.holdFlagged(&p) {
			if _, err := r.copyHold(ctx, &p); err != nil {
				return flagsUnconfirmed(err)
			}
		}
	}
	return nil
}
