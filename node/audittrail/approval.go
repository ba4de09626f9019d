package audittrail

import (
	"context"
	"crypto/sha256"
	"fmt"
	"time"

	"cloakroom/node/approval"
	"cloakroom/node/audit"
)

// MaySee returns nil if a second person has approved that the caller runs [Trail.Seen] with
// these arguments. Otherwise it asks for that approval.
func (t *Trail) MaySee(ctx context.Context, caller, principal string, from, to time.Time) error {
	span := audit.Span{From: from, To: to}.WholeHours()
	what := fmt.Sprintf("List the pseudonyms of everybody whom %s has read from %s to %s.",
		principal, span.From.Format(time.RFC3339), span.To.Format(time.RFC3339))
	return approval.Require(ctx, t.cluster, t.cfg.Now(),
		approval.Action{Kind: "audit-query", By: caller, Content: sha256.Sum256([]byte(what)), Description: what})
}
