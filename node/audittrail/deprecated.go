package audittrail

import (
	"context"

	"cloakroom/internal/sysapi"
)

// ListFiles returns two members of the result of Files.
//
// Deprecated: Use Files.
func (t *Trail) ListFiles(ctx context.Context) (files []sysapi.AuditFile, gaps []string) {
	list := t.Files(ctx)
	return list.Files, list.Gaps
}
