package peer

import (
	"net"
	"net/netip"
)

// Origin returns the key by which connections of unauthenticated callers are counted: the IPv4 address,
// or the /64 prefix of an IPv6 address, because one host usually gets a whole /64.
func Origin(addr net.Addr) string {
	host, _, err := net.SplitHostPort(addr.String())
	if err != nil {
		return addr.String()
	}
	ip, err := netip.ParseAddr(host)
	if err != nil {
		return host
	}
	ip = ip.Unmap().WithZone("")
	if net, err := ip.Prefix(64); err == nil && ip.Is6() {
		return net.String()
	}
	return ip.String()
}

// evictionCandidate returns the oldest non-member link of the origin that has the most such links.
// A flood from one origin therefore evicts only its own connections. The caller must hold p.mu.
func (p *Port) evictionCandidate() *link {
	count, most := make(map[string]int, len(p.nonMembers)), 0
	for _, l := range p.nonMembers {
		count[l.origin]++
		most = max(most, count[l.origin])
	}
	for _, l := range p.nonMembers {
		if count[l.origin] == most {
			return l
		}
	}
	return nil
}

// tryStartHandling marks the request of an unauthenticated link as being handled, unless that would
// exceed the total limit or its origin's. It reports whether it did.
func (p *Port) tryStartHandling(l *link) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	all, same := 0, 0
	for _, other := range p.nonMembers {
		if other.handling {
			all++
			if other.origin == l.origin {
				same++
			}
		}
	}
	l.handling = all < maxUnauthenticated && same < maxUnauthenticatedPerOrigin
	return l.handling
}
