package peertest

import (
	"context"
	"fmt"
	"net"
	"sync"
	"syscall"
)

// Network is an in-memory [cloakroom/cluster/peer.Carrier] for one test, without delay or loss.
// It blocks only on channels that the test's goroutines create, so it works inside a synctest bubble.
// The zero value is ready to use.
type Network struct {
	// Window is how many bytes a connection holds that were written and not
	// yet read; default 64 KiB. Set it before use.
	Window int

	mu        sync.Mutex
	listeners map[string]*listener
	next      int // port number of the latest connection's dialling end
}

const defaultWindow = 64 << 10

type address string

func (address) Network() string  { return "memory" }
func (a address) String() string { return string(a) }

// Listen listens on addr, which may be any string that no open listener uses.
func (n *Network) Listen(addr string) (net.Listener, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.listeners[addr] != nil {
		return nil, &net.OpError{Op: "listen", Net: "memory", Addr: address(addr), Err: syscall.EADDRINUSE}
	}
	if n.listeners == nil {
		n.listeners = map[string]*listener{}
	}
	l := &listener{network: n, addr: address(addr), backlog: make(chan net.Conn, 128), closed: make(chan struct{})}
	n.listeners[addr] = l
	return l, nil
}

// Dial connects to a listener. It is refused if there is none, or if the listener's backlog is full.
func (n *Network) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return n.dial(ctx, "near", addr)
}

// Host is a Network whose outgoing connections have Name as their source host.
type Host struct {
	*Network
	Name string
}

// Dial is like [Network.Dial], but connects from h.Name.
func (h Host) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return h.dial(ctx, h.Name, addr)
}

func (n *Network) dial(ctx context.Context, from, addr string) (net.Conn, error) {
	if err := ctx.Err(); err != nil {
		return nil, &net.OpError{Op: "dial", Net: "memory", Addr: address(addr), Err: err}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.next++
	window := n.Window
	if window == 0 {
		window = defaultWindow
	}
	near, far := pair(address(fmt.Sprintf("%s:%d", from, n.next)), address(addr), window)
	if l := n.listeners[addr]; l != nil {
		select {
		case l.backlog <- far:
			return near, nil
		default:
		}
	}
	return nil, &net.OpError{Op: "dial", Net: "memory", Addr: address(addr), Err: syscall.ECONNREFUSED}
}

type listener struct {
	network *Network
	addr    address
	backlog chan net.Conn
	once    sync.Once
	closed  chan struct{}
}

func (l *listener) Addr() net.Addr { return l.addr }

func (l *listener) Accept() (net.Conn, error) {
	select {
	case <-l.closed:
		return nil, net.ErrClosed
	default:
	}
	select {
	case conn := <-l.backlog:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close frees the address and closes the connections that were not accepted.
func (l *listener) Close() error {
	err := net.ErrClosed
	l.once.Do(func() {
		err = nil
		l.network.mu.Lock() // after the delete, no dial adds to the backlog
		delete(l.network.listeners, string(l.addr))
		l.network.mu.Unlock()
		close(l.closed)
		for {
			select {
			case conn := <-l.backlog:
				conn.Close()
			default:
				return
			}
		}
	})
	return err
}
