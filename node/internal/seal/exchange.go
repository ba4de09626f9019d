package seal

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/wire"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/wait"
)

const (
	// firstExchangeTimeout bounds how long a silent node delays the wiping of this node's keys.
	firstExchangeTimeout = 800 * time.Millisecond
	exchangeTimeout      = 3 * time.Second
	exchangeInterval     = time.Second
)

// Run keeps sending the other nodes the order to seal that was in force when this node started, until it is lifted or ctx ends.
// That seals the nodes that were stopped or cut off. The cluster port must be open.
func (s *Sealer) Run(ctx context.Context) {
	now := s.current()
	if now.Order == nil {
		return
	}
	s.node.Logger.Warn("the cluster was sealed by order: custodians open it with 'cloakroom unseal', and share files and commands do not count",
		"by", now.Order.By, "at", time.UnixMilli(now.Order.At).UTC())
	inBackground(s.save)()
	for s.current().Order != nil {
		s.exchange(ctx, exchangeTimeout)
		if wait.For(ctx, exchangeInterval) != nil {
			return
		}
	}
}

// NoOrder asks the other nodes for an order that this node has missed, and reports whether none is in force.
func (s *Sealer) NoOrder(ctx context.Context) bool {
	if s.current().Order == nil {
		s.exchange(ctx, exchangeTimeout)
	}
	return s.current().Order == nil
}

// exchange sends this node's seal epoch and order to all other members, and obeys a newer order in their replies. It returns the
// highest seal epoch among the members that have no order in force.
func (s *Sealer) exchange(ctx context.Context, timeout time.Duration) (open uint64) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	asked := s.node.Uptime()
	var calls sync.WaitGroup
	for _, n := range s.otherMembers() {
		calls.Go(func() { // ends with ctx
			reply, err := s.call(ctx, &n)
			_ = s.take(ctx, reply) // an order without a valid signature is ignored
			result := resultOf(n.Name, reply, err)
			s.mu.Lock()
			defer s.mu.Unlock()
			if s.state.Order != nil {
				s.others[n.Name] = answer{result, asked}
			}
			if reply.Order == nil {
				open = max(open, reply.Epoch)
			}
		})
	}
	calls.Wait()
	return open
}

// otherMembers returns the other nodes that may have keys. The cluster port must be open.
func (s *Sealer) otherMembers() []directory.NodeInfo {
	return slices.DeleteFunc(slices.Clone(s.cfg.Members.Known()), func(n directory.NodeInfo) bool { return n.Name == s.node.Name || !n.Joined() })
}

// call exchanges the seal's epoch and order with a member, at its registered address or at the one
// it may have moved to.
func (s *Sealer) call(ctx context.Context, to *directory.NodeInfo) (state, error) {
	for _, addr := range slices.Compact([]string{to.Address, s.cfg.Book.FoundAt(to.Name)}) {
		if addr == "" {
			continue
		}
		body, who, err := s.node.Cluster.AskAt(ctx, addr, wire.Seal, s.Encode())
		switch {
		case who.Node != to.Name:
		case err == nil:
			return decode(body)
		case errors.Is(err, cloakroom.ErrDenied):
			return state{}, err
		}
	}
	return state{}, cloakroom.ErrUnavailable
}

func resultOf(name string, reply state, err error) sysapi.SealedNode {
	result := sysapi.SealedNode{Name: name}
	switch {
	case errors.Is(err, cloakroom.ErrDenied):
		result.Reason = "it refuses the order, as a node of an older release does"
	case err != nil:
		result.Reason = sysapi.NotReached
	case reply.Order == nil:
		result.Reason = "it was unsealed after the order"
	default:
		result.Sealed, result.Stored = true, reply.Stored
	}
	return result
}
