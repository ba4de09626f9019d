package client

import (
	"context"

	"cloakroom/internal/sysapi"
)

// Move is a new address of a node, and who must still agree to it.
type Move = sysapi.Move

// SetAddresses registers the new address (host:port of the cluster port) of each named node. An operator and a custodian
// must both send the same addresses to the same node, except in a single-person cluster.
func (c *Client) SetAddresses(ctx context.Context, addresses map[string]string) ([]Move, error) {
	answer, err := invoke(ctx, c, sysapi.AddressesSet, sysapi.SetAddresses{Addresses: addresses})
	return answer.Moves, err
}
