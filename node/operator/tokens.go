package operator

import (
	"context"

	"cloakroom/internal/sysapi"
)

// Tokens replaces the tokens of principals. Both methods return when the change
// applies on every node, and can be repeated.
type Tokens interface {
	Rotate(ctx context.Context, caller, name string, want sysapi.Rotation) (sysapi.Tokens, error)
	EndOld(ctx context.Context, caller, name string) error
}

var tokenRoutes = [...]route{
	{
		method: "POST",
		path:   "/v1/sys/principals/{name}/rotate",
		name:   "rotate-token",
		any:    []Action{Access},
		change: true,
		body:   true,
		serve:  (*exchange).rotate,
	},
	{
		method: "POST",
		path:   "/v1/sys/principals/{name}/end-old-tokens",
		name:   "end-old-tokens",
		any:    []Action{Access},
		change: true,
		serve:  (*exchange).endOldTokens,
	},
}

func (x *exchange) rotate() (any, error) {
	var want sysapi.Rotation
	if err := x.decode(&want); err != nil {
		return nil, err
	}
	return answerOf(x.server.cfg.Tokens.Rotate(x.ctx, x.call.Caller, x.name, want))
}

func (x *exchange) endOldTokens() (any, error) {
	return nil, x.server.cfg.Tokens.EndOld(x.ctx, x.call.Caller, x.name)
}
