package operator

import (
	"context"

	"cloakroom/internal/sysapi"
)

// Seals seals the cluster. It has its own Gate, because a seal needs no majority.
type Seals interface {
	Gate
	// Seal writes its own audit entry. The node stops when ctx ends.
	Seal(ctx context.Context, caller string, destroyData bool) (*sysapi.Seal, error)
}

const seal = "seal"

// The route does not count as a change, because a full disk would then refuse it.
var sealRoutes = [...]route{
	{method: "POST", path: "/v1/sys/seal", name: seal, any: []Action{Operate, Custody}, body: true, serve: (*exchange).seal},
}

func (x *exchange) seal() (any, error) {
	var body sysapi.OrderSeal
	if err := x.decode(&body); err != nil {
		return nil, err
	}
	ctx, answered := context.WithCancel(context.WithoutCancel(x.ctx)) // a caller that hangs up must not stop the node early
	defer answered()
	return x.server.cfg.Seals.Seal(ctx, x.call.Caller, body.DestroyData)
}
