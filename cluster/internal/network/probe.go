package network

import (
	"context"
	"errors"
	"fmt"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/peer"
	"cloakroom/cluster/wire"
)

// AskAt calls the node at an address, as a guest. If TLS fails, it retries with the handshake for
// expired certificates.
func (n *Network) AskAt(ctx context.Context, addr string, method wire.Method, request []byte) ([]byte, peer.Peer, error) {
	n.calls.count(method)
	reply, who, err := n.CallAt(ctx, addr, uint8(method), request)
	if errors.Is(err, peer.ErrTLS) {
		var again error
		if reply, who, again = n.CallLate(ctx, addr, uint8(method), request); again != nil {
			return nil, who, errors.Join(err, again)
		}
		return reply, who, nil
	}
	return reply, who, err
}

// Identify dials an address and returns the identity of the node that answers.
func (n *Network) Identify(ctx context.Context, addr string) (peer.Peer, error) {
	body, who, err := n.AskAt(ctx, addr, wire.Ping, (&wire.PingRequest{}).Append(nil))
	if err != nil {
		return who, err
	}
	var reply wire.PingReply
	if err := reply.Decode(body); err != nil {
		return who, err
	}
	if reply.Node != who.Node || reply.Incarnation != who.Incarnation {
		return who, fmt.Errorf("%s does not know who it is: %w", addr, cloakroom.ErrMalformed)
	}
	return who, nil
}

// PingAddress reports whether the registered incarnation of a node answers one of local.PingAttempts pings.
// If nothing listens at its address, it returns immediately.
func (n *Network) PingAddress(ctx context.Context, info *directory.NodeInfo) bool {
	if info.Address == "" {
		return false
	}
	for range local.PingAttempts {
		if alive, err := n.pingOnce(ctx, info); err == nil {
			return alive
		}
	}
	return false
}

// pingOnce sends one ping. It returns no error if the node answers, as the registered
// incarnation or as another. A reply without proof of the keys does not count: a registered
// incarnation has them, and a process that took over the address must not block the node's name.
func (n *Network) pingOnce(ctx context.Context, info *directory.NodeInfo) (alive bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, local.PingTimeout)
	defer cancel()
	body, _, err := n.CallNew(ctx, info.Address, uint8(wire.Ping), (&wire.PingRequest{}).Append(nil))
	if err != nil {
		return false, err
	}
	var reply wire.PingReply
	if reply.Decode(body) != nil || reply.Node != info.Name {
		return false, cloakroom.ErrMalformed
	}
	return reply.Incarnation == info.Incarnation, nil
}
