//go:build !dumptest

package node

import "cloakroom/node/api"

// hooks is empty here. Builds with the tag dumptest use it to leak keys on purpose.
//
//lint:ignore U1000 only those builds use it
type hooks struct{}

// service returns the service behind the API server.
func (n *Node) service() api.Service { return &n.apiService }
