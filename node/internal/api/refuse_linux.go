package api

import (
	"errors"
	"math"
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// refuseNew makes the kernel refuse new connections, as if nobody listened. Connections that are queued or in
// their handshake can still be accepted, whereas closing the listener would reset them. It binds the listener
// to an interface index that does not exist, so no new packet matches it. That needs Linux 5.7, but no privilege.
func refuseNew(l syscall.Conn) error {
	return onSocket(l, func(fd int) error {
		return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_BINDTOIFINDEX, math.MaxInt32)
	})
}

// anyWaiting reports whether the listener's accept queue holds a connection.
func anyWaiting(l syscall.Conn) bool {
	var waiting uint32
	err := onSocket(l, func(fd int) error {
		info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
		if err == nil {
			waiting = info.Unacked // for a listener, the length of the accept queue
		}
		return err
	})
	return err == nil && waiting > 0
}

// anyUnread reports whether the socket has unread input.
func anyUnread(c net.Conn) bool { return anyQueued(c, unix.SIOCINQ) }

// anyUnacknowledged reports whether the socket has output that the other end has not acknowledged.
func anyUnacknowledged(c net.Conn) bool { return anyQueued(c, unix.SIOCOUTQ) }

func anyQueued(c net.Conn, queue uint) bool {
	socket, ok := c.(syscall.Conn)
	if !ok {
		return false
	}
	var queued int
	err := onSocket(socket, func(fd int) (err error) {
		queued, err = unix.IoctlGetInt(fd, queue)
		return err
	})
	return err == nil && queued > 0
}

// hungUp reports whether the other end has closed its side, even if input is unread.
func hungUp(c net.Conn) bool {
	socket, ok := c.(syscall.Conn)
	if !ok {
		return false
	}
	events := []unix.PollFd{{Events: unix.POLLRDHUP}}
	err := onSocket(socket, func(fd int) error {
		events[0].Fd = int32(fd)
		_, err := unix.Poll(events, 0)
		return err
	})
	return errors.Is(err, net.ErrClosed) || err == nil && events[0].Revents != 0
}

func onSocket(c syscall.Conn, do func(fd int) error) error {
	raw, err := c.SyscallConn()
	if err != nil {
		return err
	}
	var failed error
	if err := raw.Control(func(fd uintptr) { failed = do(int(fd)) }); err != nil {
		return err
	}
	return failed
}
