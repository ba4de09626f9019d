package rotation

import (
	"context"

	"cloakroom/internal/sysapi"
	"cloakroom/node/operator"
)

// Register adds the operator's calls about the data key.
func (r *Rotator) Register(mux *operator.Mux) {
	operator.Handle(mux, sysapi.KeysShow, func(ctx context.Context, _ *operator.Call, _ sysapi.None) (sysapi.KeysStatus, error) {
		return r.Progress(ctx)
	})
	operator.Handle(mux, sysapi.KeysRotate, func(ctx context.Context, _ *operator.Call, _ sysapi.None) (sysapi.KeysStatus, error) {
		return r.Rotate(ctx)
	})
}

// Register adds the custodians' calls about new shares.
func (m *Rekeyer) Register(mux *operator.Mux) {
	operator.Handle(mux, sysapi.RekeyOpen, func(ctx context.Context, _ *operator.Call, req sysapi.RekeyOrder) (sysapi.RekeyStatus, error) {
		return m.OpenRekey(ctx, req)
	})
	operator.Handle(mux, sysapi.RekeyCancel, func(ctx context.Context, _ *operator.Call, _ sysapi.None) (sysapi.None, error) {
		return sysapi.None{}, m.CancelRekey(ctx)
	})
	operator.Handle(mux, sysapi.RekeyApprove, func(ctx context.Context, call *operator.Call, share sysapi.Share) (sysapi.RekeyStatus, error) {
		query, err := call.Query("order")
		if err != nil {
			return sysapi.RekeyStatus{}, err
		}
		return m.ApproveRekey(ctx, query.Get("order"), share)
	})
	operator.Handle(mux, sysapi.RekeyConfirm, func(ctx context.Context, _ *operator.Call, share sysapi.Share) (sysapi.ConfirmedShare, error) {
		return m.ConfirmShare(ctx, share)
	})
}
