package client

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"
)

// packetsIn returns how many packets with data conn has received.
func packetsIn(t *testing.T, conn net.Conn) (n uint32) {
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn()
	}
	raw, err := conn.(*net.TCPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	err = raw.Control(func(fd uintptr) {
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		if err != nil {
			t.Fatal(err)
		}
		n = info.Data_segs_in
	})
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// The client used to send the header and the body separately, so the node had to wake up twice.
func TestAWriteLeavesInOnePacket(t *testing.T) {
	for name, start := range map[string]func(*httptest.Server){"plain": (*httptest.Server).Start, "TLS": (*httptest.Server).StartTLS} {
		t.Run(name, func(t *testing.T) {
			var accepted atomic.Value
			server := httptest.NewUnstartedServer(http.HandlerFunc(echoBody))
			server.Config.ConnContext = func(ctx context.Context, conn net.Conn) context.Context {
				accepted.Store(conn)
				return ctx
			}
			start(server)
			c := clientOf(t, server)
			mustEcho(t, c, strings.Repeat("x", 300_000)) // needs many packets, and takes TLS past its small first records
			conn := accepted.Load().(net.Conn)
			before := packetsIn(t, conn)
			for range 10 {
				mustEcho(t, c, "Ada Lovelace")
			}
			if got := packetsIn(t, conn) - before; got != 10 {
				t.Errorf("10 writes took %d packets", got)
			}
		})
	}
}
