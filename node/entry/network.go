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

// advertised returns what others dial, or "" for the address that the listener gets. A
// host name in Listen stays a name, unless this node is registered with an IP address.
func (d *Door) advertised() string {
	conf := d.cfg.Network
	address, err := conf.reachable()
	if conf.Advertise != "" || err != nil {
		return conf.Advertise
	}
	if m := d.remembered.Load(); m != nil {
		info, _ := m.node(d.cfg.Name)
		if host, _, _ := net.SplitHostPort(info.Address); info.Address != address && net.ParseIP(host) != nil {
			return ""
		}
	}
	return address
}
