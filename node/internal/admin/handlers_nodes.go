package admin

import (
	"context"
	"slices"

	"cloakroom"
	"cloakroom/internal/problem"
	"cloakroom/internal/sysapi"
	"cloakroom/node/operator"
)

// handleNodes adds the operator's calls that list, drain and remove nodes.
func handleNodes(mux *operator.Mux, service func() *Service) {
	h := nodeHandlers{service: service}
	operator.Handle(mux, sysapi.NodesList, h.list)
	operator.Handle(mux, sysapi.NodesShow, h.show)
	operator.Handle(mux, sysapi.NodesSafeToStop, h.safeToStop)
	operator.Handle(mux, sysapi.NodesDrain, h.drain)
	operator.Handle(mux, sysapi.NodesRemove, h.remove)
}

// nodeHandlers answers the calls of handleNodes. The target of a call is the name of a node.
type nodeHandlers struct {
	service func() *Service
}

func (h nodeHandlers) list(ctx context.Context, _ *operator.Call, _ none) (sysapi.NodeList, error) {
	list, err := h.service().Nodes(ctx)
	return sysapi.NodeList{Nodes: list}, err
}

func (h nodeHandlers) show(ctx context.Context, call *operator.Call, _ none) (sysapi.Node, error) {
	list, err := h.service().Nodes(ctx)
	if err != nil {
		return sysapi.Node{}, err
	}
	i := slices.IndexFunc(list, func(n sysapi.Node) bool { return n.Name == call.Target })
	if i < 0 {
		return sysapi.Node{}, cloakroom.ErrNoNode
	}
	return list[i], nil
}

func (h nodeHandlers) safeToStop(ctx context.Context, call *operator.Call, _ none) (sysapi.SafeToStop, error) {
	safe, reasons, err := h.service().SafeToStop(ctx, call.Target)
	if reasons == nil {
		reasons = []string{} // an empty list in JSON, not null
	}
	return sysapi.SafeToStop{Safe: safe, Reasons: reasons}, operator.NodeError(err)
}

func (h nodeHandlers) drain(ctx context.Context, call *operator.Call, req sysapi.DrainNode) (none, error) {
	if req.LeadersOnly && req.Cancel {
		return none{}, problem.Malformed("leaders_only and cancel exclude each other")
	}
	err := h.service().Drain(ctx, call.Caller, call.Target, req.LeadersOnly, req.Cancel)
	return none{}, operator.NodeError(err)
}

// deadQuery asks for the removal of a node that will not come back.
const deadQuery = "dead=true"

func (h nodeHandlers) remove(ctx context.Context, call *operator.Call, _ none) (none, error) {
	dead := call.RawQuery == deadQuery
	if !dead && call.RawQuery != "" && call.RawQuery != "dead=false" {
		return none{}, problem.Malformed("the query must be dead=true, or none")
	}
	err := h.service().Remove(ctx, call.Caller, call.Target, dead)
	return none{}, operator.NodeError(err)
}

// maxAddresses bounds the nodes in one call of [sysapi.AddressesSet].
const maxAddresses = 64

func (m Moves) handle(mux *operator.Mux) {
	operator.HandleWithAuthorizer(mux, m, sysapi.AddressesSet, m.handleSet)
}

func (m Moves) handleSet(ctx context.Context, call *operator.Call, req sysapi.SetAddresses) (sysapi.Moves, error) {
	if len(req.Addresses) == 0 || len(req.Addresses) > maxAddresses {
		return sysapi.Moves{}, problem.Malformed("addresses must name 1 to 64 nodes")
	}
	moves, err := m.SetAddresses(ctx, *call, req.Addresses)
	return sysapi.Moves{Moves: moves}, err
}

func (s Seals) handle(mux *operator.Mux) {
	operator.HandleWithAuthorizer(mux, s, sysapi.ClusterSeal, s.handleSeal)
}

func (s Seals) handleSeal(ctx context.Context, call *operator.Call, req sysapi.OrderSeal) (sysapi.Seal, error) {
	ctx, answered := context.WithCancel(context.WithoutCancel(ctx)) // ignore a hang-up: the node seals when ctx ends
	defer answered()
	seal, err := s.Seal(ctx, call.Caller, req.DestroyData)
	if err != nil {
		return sysapi.Seal{}, err
	}
	return *seal, nil
}
