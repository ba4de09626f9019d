package operator

import (
	"context"
	"strings"

	"cloakroom/internal/sysapi"
)

// Grants changes the grant of an existing principal.
type Grants interface {
	// UpdateGrant returns when the change applies on every node.
	UpdateGrant(ctx context.Context, caller, name string, change sysapi.GrantChange) (sysapi.GrantUpdate, error)
}

var grantRoutes = [...]route{
	{
		method: "POST",
		path:   "/v1/sys/principals/{name}/grant",
		name:   "update-grant",
		any:    []Action{Access},
		change: true,
		body:   true,
		serve:  (*exchange).updateGrant,
	},
}

func (x *exchange) updateGrant() (any, error) {
	var change sysapi.GrantChange
	if err := x.decode(&change); err != nil {
		return nil, err
	}
	update, err := x.server.cfg.Grants.UpdateGrant(x.ctx, x.call.Caller, x.name, change)
	x.noteValue(strings.Join(update.Changes, "; "), err)
	return answerOf(update, err)
}
