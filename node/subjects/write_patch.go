package subjects

import (
	"context"

	"cloakroom/cluster/directory"
	"cloakroom/node/api"
	"cloakroom/node/policy"
)

// readBase reads the subject record that a patch builds on.
func (s *Service) readBase(ctx context.Context, w *write) error {
	base, err := s.findLiving(ctx, w.caller, w.waits, w.items[0].ID)
	if err != nil {
		return err
	}
	w.base, w.baseTime, w.drafts[0].domain = base.record, base.time, base.domain
	w.noteTarget(0, base)
	return nil
}

// confirmRemovals confirms the erasure of the fields that a patch set to null, if any. It also does so for a
// replayed patch.
func (s *Service) confirmRemovals(ctx context.Context, w *write) error {
	var removed policy.Fields
	for i := range w.items[0].Fields {
		if w.items[0].Fields[i].Kind == api.Null {
			removed.Add(w.drafts[0].values[i].field.Number)
		}
	}
	if removed == noFields || len(w.at) == 0 {
		return nil
	}
	erasure := directory.Erasure{Subject: w.drafts[0].command.Subject, At: int64(w.baseTime)}
	for _, number := range w.rules.declared {
		if removed.Has(number) {
			erasure.Fields = append(erasure.Fields, number)
		}
	}
	return s.confirmErasure(ctx, w.at[0], erasure)
}
