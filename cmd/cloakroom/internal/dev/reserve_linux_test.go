package dev

import (
	"errors"
	"net"
	"net/netip"
	"syscall"
	"testing"
)

func TestADeadNodeKeepsItsPorts(t *testing.T) {
	c := startCluster(t, 3)
	if err := c.kill(2, false); err != nil {
		t.Fatal(err)
	}
	for _, addr := range []string{c.slots[1].listen, c.slots[1].cluster} {
		if _, err := net.Dial("tcp", addr); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("a call to %s: %v, want it refused", addr, err)
		}
		// A dialer binds without SO_REUSEADDR, so it gets only a port that the kernel counts as free.
		other := net.Dialer{LocalAddr: net.TCPAddrFromAddrPort(netip.MustParseAddrPort(addr))}
		if _, err := other.Dial("tcp", c.slots[0].listen); !errors.Is(err, syscall.EADDRINUSE) {
			t.Errorf("another program that takes %s: %v, want it in use", addr, err)
		}
	}
	if err := c.restart(t.Context(), 2, nil); err != nil {
		t.Fatal(err)
	}
}
