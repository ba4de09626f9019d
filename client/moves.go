package client

import (
	"context"

	"cloakroom/internal/sysapi"
)

// Move is a new address of a node, and who must still agree to it.
type Move = sysapi.Move

// SetAddresses names new addresses (host:port of the cluster port) by node. An operator
// and a custodian must both name them at the same node, unless the cluster is of a
// single person.
func (c *Client) SetAddresses(ctx context.Context, addresses map[string]string) ([]Move, error) {
	answer, err := invoke(ctx, c, sysapi.AddressesSet, sysapi.SetAddresses{Addresses: addresses})
	return answer.Moves, err
}
