package subjects

import (
	"context"
	"io"

	"cloakroom"
	"cloakroom/internal/sysapi"
	"cloakroom/node/audit"
	"cloakroom/node/subjects/internal/revert"
)

// Revert serves [sysapi.BackupsRevert] for the authorized caller that entry names.
func (s *Service) Revert(ctx context.Context, entry audit.Entry, body io.Reader) (sysapi.Reverted, error) {
	cancel := func(ctx context.Context, ids []cloakroom.Pseudonym) (errs []error, err error) {
		done, err := s.cancelErasures(ctx, ids)
		for _, d := range done {
			errs = append(errs, d.Err)
		}
		return errs, err
	}
	return revert.Reverter{Writer: s.writer, Cancel: cancel}.Revert(ctx, entry, body)
}
