package connect

import (
	"net"
	"strings"
)

// DefaultAddress is the default address of the API.
const DefaultAddress = "127.0.0.1:8200"

// Host returns the host:port of an address.
func Host(addr string) string {
	return strings.TrimSuffix(strings.TrimPrefix(addr, "https://"), "/")
}

// IsPlain reports whether addr uses no TLS: it is a unix socket or begins with http://.
func IsPlain(addr string) bool {
	return strings.HasPrefix(addr, "unix:") || strings.HasPrefix(addr, "http://")
}

// IsLoopback reports whether host:port is on the loopback interface.
func IsLoopback(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	ip := net.ParseIP(host)
	return err == nil && (host == "localhost" || ip != nil && ip.IsLoopback())
}

// LocalAddress returns a listener's address, with loopback in place of all interfaces.
func LocalAddress(listen string) string {
	if host, port, err := net.SplitHostPort(listen); err == nil && (host == "" || net.ParseIP(host).IsUnspecified()) {
		return net.JoinHostPort("127.0.0.1", port)
	}
	return listen
}

// HasPort reports whether host names a port or a unix socket.
func HasPort(host string) bool {
	_, _, err := net.SplitHostPort(host)
	return err == nil || strings.HasPrefix(host, "unix:")
}
