package entry

import (
	"fmt"
	"net"
)

// Network configures a node's cluster port.
type Network struct {
	Listen    string // host:port of the cluster port; port 0: any free one
	Advertise string // the address that other nodes dial; default: the listener's
	Zone      string // failure domain; may be empty
	API       string // host:port at which callers reach the API server; may be empty
}

// reachable returns the address at which other nodes can dial this node. It works before the port is open.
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

// advertised returns the address that other nodes dial, or "" to use the listener's address. A host name
// in Listen stays a name, unless this node is registered with an IP address.
func (d *Door) advertised() string {
	conf := d.cfg.Network
	address, err := conf.reachable()
	if conf.Advertise != "" || err != nil {
		return conf.Advertise
	}
	if m := d.savedMembers.Load(); m != nil {
		info, _ := m.node(d.cfg.Name)
		if host, _, _ := net.SplitHostPort(info.Address); info.Address != address && net.ParseIP(host) != nil {
			return ""
		}
	}
	return address
}
