package admin

import (
	"fmt"
	"math"
	"net"
	"testing"
)

func TestANodeCountsAsFaultyIfItRefusesRequestsOrItsDiskIsFull(t *testing.T) {
	for _, tt := range []struct {
		refusal string
		free    uint64
		fit     bool
	}{{"", math.MaxUint64, true}, {"", 100 << 20, true}, {"", 0, false}, {"audit-unavailable", 1 << 30, false}, {"starting", 1 << 30, false}} {
		if fault := faultOf(tt.refusal, tt.free); fault.none() != tt.fit {
			t.Errorf("%+v: %q", tt, fault)
		}
	}
}

func TestOnlyDNSNotFoundCountsAsAnUnresolvedName(t *testing.T) {
	for err, want := range map[error]bool{&net.DNSError{IsNotFound: true}: true, &net.DNSError{IsTimeout: true}: false, net.ErrClosed: false} {
		if unresolved(fmt.Errorf("dial: %w", err)) != want {
			t.Errorf("%#v: want %v", err, want)
		}
	}
}
