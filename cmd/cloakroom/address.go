package main

import (
	"net"
	"strings"
)

// defaultAddr is the default address of the API.
const defaultAddr = "127.0.0.1:8200"

// hostOf returns the host:port of an address.
func hostOf(addr string) string {
	return strings.TrimSuffix(strings.TrimPrefix(addr, "https://"), "/")
}

// isPlain reports whether addr uses no TLS: it is a unix socket or begins with http://.
func isPlain(addr string) bool {
	return strings.HasPrefix(addr, "unix:") || strings.HasPrefix(addr, "http://")
}

// isLoopback reports whether host:port is on the loopback interface.
func isLoopback(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	ip := net.ParseIP(host)
	return err == nil && (host == "localhost" || ip != nil && ip.IsLoopback())
}

// localAddress returns a listener's address, with loopback in place of all interfaces.
func localAddress(listen string) string {
	if host, port, err := net.SplitHostPort(listen); err == nil && (host == "" || net.ParseIP(host).IsUnspecified()) {
		return net.JoinHostPort("127.0.0.1", port)
	}
	return listen
}

// hasPort reports whether host names a port or a unix socket.
func hasPort(host string) bool {
	_, _, err := net.SplitHostPort(host)
	return err == nil || strings.HasPrefix(host, "unix:")
}
