package admin

import (
	"context"

	"cloakroom/internal/sysapi"
)

// AuditHeads lists the audit log heads that the nodes have reported to the directory.
func (s *Service) AuditHeads(context.Context) ([]sysapi.AuditHead, error) {
	return s.trail.Heads().Heads, nil
}
