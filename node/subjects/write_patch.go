package subjects

import (
	"context"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/node/api"
	"cloakroom/node/policy"
)

// readBase reads what a patch builds on. A subject that the grant's domains do
// not cover, or that has expired, is not there.
func (s *Service) readBase(ctx context.Context, w *write) error {
	base, err := s.find(ctx, w.rules, w.waits, w.items[0].ID)
	switch {
	case err != nil:
		return err
	case !base.mayKnow(w.caller):
		return s.unknown(w.items[0].ID)
	case base.record.Erased:
		return cloakroom.ErrErased
	case expired(base.record.Expiry, base.time):
		return s.unknown(w.items[0].ID)
	}
	w.base, w.baseTime = base.record, base.time
	w.behind(0, base)
	return nil
}

// confirmRemovals confirms the erasure of the fields that a patch set to null, if
// any. It counts a retry of the patch too.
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
