package subjects

import (
	"context"
	"io"

	"cloakroom/internal/sysapi"
	"cloakroom/node/audit"
	"cloakroom/node/internal/subjects/internal/revert"
)

// Revert serves [sysapi.BackupsRevert] for the authorized caller that entry names.
func (s *Service) Revert(ctx context.Context, entry audit.Entry, body io.Reader) (sysapi.Reverted, error) {
	return revert.Reverter{Writer: s.writer, Cancel: s.cancelUnmarked}.Revert(ctx, entry, body)
}
