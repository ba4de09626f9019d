package peer

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"cloakroom/internal/wait"
)

func TestADialFollowsDNSChangesAndUsesTheLastAddressIfDNSFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		type step struct {
			what  string
			ips   []string
			err   error
			delay time.Duration
			want  string // "": the dial fails
		}
		var now step
		var reached string
		c := &tcp{connect: func(ctx context.Context, _, addr string) (net.Conn, error) {
			if addr == "silent:1" {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			reached = addr
			conn, _ := net.Pipe()
			return conn, nil
		}}
		c.resolver.lookup = func(ctx context.Context, _ string) ([]string, error) {
			s := now
			_ = wait.For(ctx, s.delay)
			return s.ips, s.err
		}
		for _, s := range []step{
			{what: "not there yet", err: &net.DNSError{IsNotFound: true}},
			{what: "a slow server", ips: []string{"a"}, delay: 5 * time.Second},
			{what: "the slow server again", ips: []string{"a"}, delay: 5 * time.Second, want: "a:1"},
			{what: "a new address", ips: []string{"b"}, want: "b:1"},
			{what: "the servers fail", err: &net.DNSError{IsTemporary: true}, want: "b:1"},
			{what: "the old address beside the new", ips: []string{"silent", "fd00::1"}, want: "[fd00::1]:1"},
			{what: "only the old address", ips: []string{"silent"}},
			{what: "gone", err: &net.DNSError{IsNotFound: true}},
		} {
			now, reached = s, ""
			ctx, cancel := context.WithTimeout(t.Context(), defaultHandshake)
			if _, err := c.Dial(ctx, "node:1"); reached != s.want || (err == nil) != (s.want != "") {
				t.Errorf("%s: reached %q, %v; want %q", s.what, reached, err, s.want)
			}
			cancel()
			_ = wait.For(t.Context(), lookupTimeout)
			synctest.Wait()
		}
	})
}
