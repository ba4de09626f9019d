package admin

import (
	"cmp"
	"context"
	"slices"

	"cloakroom"
	"cloakroom/internal/problem"
	"cloakroom/internal/sysapi"
	"cloakroom/node/operator"
)

func handleNodes(mux *operator.Mux, service func() *Service) {
	operator.Handle(mux, sysapi.NodesList, func(ctx context.Context, _ *operator.Call, _ none) (sysapi.NodeList, error) {
		list, err := service().Nodes(ctx)
		return sysapi.NodeList{Nodes: list}, err
	})
	operator.Handle(mux, sysapi.NodesShow, func(ctx context.Context, call *operator.Call, _ none) (sysapi.Node, error) {
		list, err := service().Nodes(ctx)
		if i := slices.IndexFunc(list, func(n sysapi.Node) bool { return n.Name == call.Target }); i >= 0 {
			return list[i], err
		}
		return sysapi.Node{}, cmp.Or(err, cloakroom.ErrNoNode)
	})
	operator.Handle(mux, sysapi.NodesSafeToStop, func(ctx context.Context, call *operator.Call, _ none) (sysapi.SafeToStop, error) {
		safe, reasons, err := service().SafeToStop(ctx, call.Target)
		return sysapi.SafeToStop{Safe: safe, Reasons: append([]string{}, reasons...)}, operator.NodeError(err)
	})
	operator.Handle(mux, sysapi.NodesDrain, func(ctx context.Context, call *operator.Call, req sysapi.DrainNode) (none, error) {
		if req.LeadersOnly && req.Cancel {
			return none{}, problem.Malformed("leaders_only and cancel exclude each other")
		}
		return none{}, operator.NodeError(service().Drain(ctx, call.Caller, call.Target, req.LeadersOnly, req.Cancel))
	})
	operator.Handle(mux, sysapi.NodesRemove, func(ctx context.Context, call *operator.Call, _ none) (none, error) {
		dead := call.RawQuery == "dead=true"
		if !dead && call.RawQuery != "" && call.RawQuery != "dead=false" {
			return none{}, problem.Malformed("the query must be dead=true, or none")
		}
		return none{}, operator.NodeError(service().Remove(ctx, call.Caller, call.Target, dead))
	})
}

// maxAddresses bounds the nodes in one call of [sysapi.AddressesSet].
const maxAddresses = 64

func (m Moves) handle(mux *operator.Mux) {
	operator.HandleWithGate(mux, m, sysapi.AddressesSet, func(ctx context.Context, call *operator.Call, req sysapi.SetAddresses) (sysapi.Moves, error) {
		if len(req.Addresses) == 0 || len(req.Addresses) > maxAddresses {
			return sysapi.Moves{}, problem.Malformed("addresses must name 1 to 64 nodes")
		}
		moves, err := m.SetAddresses(ctx, *call, req.Addresses)
		return sysapi.Moves{Moves: moves}, err
	})
}

func (s Seals) handle(mux *operator.Mux) {
	operator.HandleWithGate(mux, s, sysapi.ClusterSeal, func(ctx context.Context, call *operator.Call, req sysapi.OrderSeal) (sysapi.Seal, error) {
		ctx, answered := context.WithCancel(context.WithoutCancel(ctx)) // ignore a hang-up: the node seals when ctx ends
		defer answered()
		seal, err := s.Seal(ctx, call.Caller, req.DestroyData)
		if err != nil {
			return sysapi.Seal{}, err
		}
		return *seal, nil
	})
}
