package client

import (
	"context"
	"net/url"

	"cloakroom/internal/sysapi"
)

// Reinstatement is a request to restore an approver. Custodians agree to it with their shares.
type Reinstatement = sysapi.Reinstatement

// ReinstateStatus counts the custodians who have agreed to a [Reinstatement].
type ReinstateStatus = sysapi.ReinstateStatus

// Reinstate gives a node one custodian's share to bring an approver back. It needs no token.
func (c *Client) Reinstate(ctx context.Context, request Reinstatement, share []byte) (ReinstateStatus, error) {
	query := url.Values{"revoke": request.Revoke}
	if request.TokenHash != "" {
		query.Set("token_hash", request.TokenHash)
	}
	return invoke(ctx, c, sysapi.PrincipalsReinstate.For(request.Name).With(query), share)
}
