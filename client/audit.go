package client

import (
	"context"

	"cloakroom/internal/sysapi"
)

// AuditHead is the last audit entry that a node reported in one life (one run of
// its process).
type AuditHead = sysapi.AuditHead

// AuditHeads lists the heads that the cluster keeps of all nodes' audit logs.
func (c *Client) AuditHeads(ctx context.Context) ([]AuditHead, error) {
	var list struct{ Heads []AuditHead }
	return list.Heads, c.ask(ctx, "list audit heads", "/v1/sys/audit/heads", &list)
}
