package api

import (
	"io"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

func TestAConnectionThatPipelinesOverASlowLinkDoesNotEndForItsAge(t *testing.T) {
	t.Parallel()
	f, c, answers := dialExpired(t, true, true)
	onClient := func(do func(fd int) error) {
		if err := onSocket(c.(syscall.Conn), do); err != nil {
			t.Fatal(err)
		}
	}
	inFlight := func() (bytes int) {
		f.server.mu.Lock()
		defer f.server.mu.Unlock()
		for served := range f.server.conns {
			onSocket(served.socket.Conn.(syscall.Conn), func(fd int) (err error) {
				bytes, err = unix.IoctlGetInt(fd, unix.SIOCOUTQ)
				return err
			})
		}
		return bytes
	}

	// The client drops every packet. Unlike a socket filter, this needs no privilege on any kernel.
	onClient(func(fd int) error { return unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_MINTTL, 255) })
	for _, text := range []string{request("GET", "/livez", ""), request("POST", "/v1/resolve", okIDs)} {
		before := inFlight()
		io.WriteString(c, text)
		waitFor(t, "the answer to be on its way", func() bool { return inFlight() > before })
	}
	onClient(func(fd int) error { return unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_MINTTL, 0) })

	readTestResponse(t, answers, "GET")
	if a := readTestResponse(t, answers, "POST"); a.status != 200 || a.close {
		t.Errorf("got %d and close %v", a.status, a.close)
	}
}
