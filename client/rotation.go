package client

import (
	"context"
	"encoding/json"
	"net/http"

	"cloakroom/internal/sysapi"
)

// Rotation names a principal's new token, and how long the earlier ones still work.
type Rotation = sysapi.Rotation

// Tokens describes a principal's earlier tokens and its single-use code.
type Tokens = sysapi.Tokens

// RotateToken gives a principal a new token. If its grant needs two people, the call
// returns [cloakroom.ErrApproval]: repeat it after the approval.
func (c *Client) RotateToken(ctx context.Context, name string, r Rotation) (tokens Tokens, err error) {
	const verb = "rotate token"
	body, err := json.Marshal(r)
	if err != nil {
		return tokens, err
	}
	answer, err := c.do(ctx, &call{verb: verb, method: http.MethodPost, path: principalPath(name, "/rotate"), body: body, repeat: true})
	if err == nil {
		err = decode(verb, answer.body, &tokens)
	}
	return tokens, err
}

// EndOldTokens ends all tokens of a principal but the newest.
func (c *Client) EndOldTokens(ctx context.Context, name string) error {
	return c.postIdempotent(ctx, "end old tokens", principalPath(name, "/end-old-tokens"))
}
