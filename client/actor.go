package client

import (
	"context"
	"fmt"

	"cloakroom"
	"cloakroom/internal/httpspec"
)

type actorKey struct{}

var errActor = fmt.Errorf("the actor is invalid: %s: %w", httpspec.BadActor, cloakroom.ErrMalformed)

// WithActor returns a context whose calls the audit log records on behalf of the actor,
// such as an employee's id. It overrides [Config.Actor]. The actor has 1 to 256 bytes of
// UTF-8, no control characters and no outer spaces. Otherwise the calls fail with
// [cloakroom.ErrMalformed].
func WithActor(ctx context.Context, actor string) context.Context {
	return context.WithValue(ctx, actorKey{}, actor)
}

// actor returns the actor of a call, or "" if it has none.
func (c *Client) actor(ctx context.Context) (string, error) {
	if actor, ok := ctx.Value(actorKey{}).(string); ok {
		return actor, checkActor(actor)
	}
	return c.cfg.Actor, nil
}

func checkActor(actor string) error {
	if !httpspec.ValidActor(actor) {
		return errActor
	}
	// HTTP strips spaces from both ends of a header, so the audit log would name a different actor.
	if actor[0] == ' ' || actor[len(actor)-1] == ' ' {
		return fmt.Errorf("the actor begins or ends with a space: %w", cloakroom.ErrMalformed)
	}
	return nil
}
