package operator

import (
	"context"

	"cloakroom/internal/sysapi"
)

// Rotations shows and rotates the data key.
type Rotations interface {
	Progress(ctx context.Context) (sysapi.KeysStatus, error)
	Rotate(ctx context.Context) (sysapi.KeysStatus, error)
}

// Rekeys replaces the shares. share is in guarded memory and is wiped after the call.
type Rekeys interface {
	OpenRekey(ctx context.Context, order sysapi.RekeyOrder) (sysapi.RekeyStatus, error)
	ApproveRekey(ctx context.Context, order string, share []byte) (sysapi.RekeyStatus, error)
	CancelRekey(ctx context.Context) error
	ConfirmShare(ctx context.Context, share []byte) (sysapi.ConfirmedShare, error)
}

var rotationRoutes = [...]route{
	{method: "GET", path: "/v1/sys/keys", name: "show-keys", any: []Action{Status, Operate, Custody}, serve: (*exchange).showKeys},
	{method: "POST", path: "/v1/sys/keys/rotate", name: "rotate-keys", any: []Action{Operate}, change: true, serve: (*exchange).rotateKeys},
}

// A share takes no token: it proves more than one, and a new custodian may have none yet.
var rekeyRoutes = [...]route{
	{method: "POST", path: "/v1/sys/keys/rekey", name: "open-rekey", any: []Action{Custody}, change: true, body: true, serve: (*exchange).openRekey},
	{method: "DELETE", path: "/v1/sys/keys/rekey", name: "cancel-rekey", any: []Action{Custody}, change: true, serve: (*exchange).cancelRekey},
	{method: "POST", path: "/v1/sys/keys/rekey/shares", name: "approve-rekey", change: true, body: true, query: true, serve: (*exchange).approveRekey},
	{method: "POST", path: "/v1/sys/keys/confirm", name: "confirm-share", change: true, body: true, serve: (*exchange).confirmShare},
}

func (x *exchange) showKeys() (any, error) { return answerOf(x.server.cfg.Rotations.Progress(x.ctx)) }

func (x *exchange) rotateKeys() (any, error) { return answerOf(x.server.cfg.Rotations.Rotate(x.ctx)) }

func (x *exchange) openRekey() (any, error) {
	var order sysapi.RekeyOrder
	if err := x.decode(&order); err != nil {
		return nil, err
	}
	return answerOf(x.server.cfg.Rekeys.OpenRekey(x.ctx, order))
}

func (x *exchange) cancelRekey() (any, error) { return nil, x.server.cfg.Rekeys.CancelRekey(x.ctx) }

// approveRekey reads the order from the query, so that the body holds only a share.
func (x *exchange) approveRekey() (any, error) {
	return x.withShare(func(share []byte) (any, error) {
		query, err := x.query("order")
		if err != nil {
			return nil, err
		}
		return answerOf(x.server.cfg.Rekeys.ApproveRekey(x.ctx, query.Get("order"), share))
	})
}

func (x *exchange) confirmShare() (any, error) {
	return x.withShare(func(share []byte) (any, error) { return answerOf(x.server.cfg.Rekeys.ConfirmShare(x.ctx, share)) })
}
