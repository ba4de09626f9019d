package entry

import (
	"fmt"
	"net"
)

// Network is where a node meets the others of its cluster.
type Network struct {
	Listen    string // host:port of the cluster port; port 0: any free one
	Advertise string // what others dial; default: what Listen came to
	Zone      string // what fails together with this node; may be empty
	API       string // host:port of the front door as callers reach it; may be empty
}

// reachable returns the address under which others are to find this node,
// before the port is open.
func (c *Network) reachable() (string, error) {
	address := c.Advertise
	if address == "" {
		address = c.Listen
	}
	host, port, err := net.SplitHostPort(address)
	if ip := net.ParseIP(host); err != nil || host == "" || port == "0" || ip != nil && ip.IsUnspecified() {
		return "", fmt.Errorf("cluster.advertise is missing: others cannot dial %q; name the host and port at which they reach this node", address)
	}
	return address, nil
}
