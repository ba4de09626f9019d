package operator

import (
	"context"

	"cloakroom/internal/problem"
	"cloakroom/internal/sysapi"
)

// Moves accepts new addresses for nodes. It has its own Gate, because a cluster that has moved has no
// majority to confirm the callers' rights.
type Moves interface {
	Gate
	SetAddresses(ctx context.Context, call Call, addresses map[string]string) ([]sysapi.Move, error)
}

const (
	setAddresses = "set-addresses"
	maxAddresses = 64
)

var moveRoutes = [...]route{
	{
		method: "POST",
		path:   "/v1/sys/addresses",
		name:   setAddresses,
		any:    []Action{Operate, Custody},
		change: true,
		body:   true,
		serve:  (*exchange).setAddresses,
	},
}

func (x *exchange) setAddresses() (any, error) {
	var body sysapi.SetAddresses
	if err := x.decode(&body); err != nil {
		return nil, err
	}
	if len(body.Addresses) == 0 || len(body.Addresses) > maxAddresses {
		return nil, problem.Malformed("addresses must name 1 to 64 nodes")
	}
	moves, err := x.server.cfg.Moves.SetAddresses(x.ctx, x.call, body.Addresses)
	return sysapi.Moves{Moves: moves}, err
}

// gateOf returns the Gate that authorizes the callers of a route.
func (s *Server) gateOf(r *route) Gate {
	switch r.name {
	case setAddresses:
		return s.cfg.Moves
	case seal:
		return s.cfg.Seals
	}
	return s.cfg.Gate
}
