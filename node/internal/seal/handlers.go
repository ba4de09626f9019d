package seal

import (
	"context"

	"cloakroom/internal/sysapi"
	"cloakroom/node/operator"
)

// Register adds the custodians' call to unseal.
func (u *Unsealer) Register(mux *operator.Mux) {
	operator.Handle(mux, sysapi.NodeUnseal, func(ctx context.Context, _ *operator.Call, share sysapi.Share) (sysapi.UnsealStatus, error) {
		return u.Unseal(ctx, share)
	})
}
