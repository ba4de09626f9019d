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
func (c *Client) Reinstate(ctx context.Context, request Reinstatement, share []byte) (s ReinstateStatus, err error) {
	query := url.Values{"revoke": request.Revoke}
	if request.TokenHash != "" {
		query.Set("token_hash", request.TokenHash)
	}
	path := "/v1/sys/principals/" + url.PathEscape(request.Name) + "/reinstate"
	err = c.giveShare(ctx, &call{verb: "reinstate approver", path: path, query: query.Encode()}, share, &s)
	return s, err
}
