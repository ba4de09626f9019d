package client

import (
	"context"

	"cloakroom/internal/sysapi"
)

// Rotation names a principal's new token, and how long the earlier ones still work.
type Rotation = sysapi.Rotation

// Tokens describes a principal's earlier tokens and its single-use code.
type Tokens = sysapi.Tokens

// RotateToken gives a principal a new token. If its grant needs two people, the call
// returns [cloakroom.ErrApproval]: repeat it after the approval.
func (c *Client) RotateToken(ctx context.Context, name string, r Rotation) (Tokens, error) {
	return invoke(ctx, c, sysapi.TokensRotate.For(name), r)
}

// EndOldTokens ends all tokens of a principal but the newest.
func (c *Client) EndOldTokens(ctx context.Context, name string) error {
	return invokeOnly(ctx, c, sysapi.TokensEndOld.For(name), none)
}
