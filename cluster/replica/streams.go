package replica

import (
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Stream is the network of one replica: connections that arrive for it, and
// connections to other replicas by their virtual address. Both ends have
// agreed on group, generation and identities before a connection is handed out.
type Stream interface {
	net.Listener
	// Dial connects to the replica with the virtual address addr.
	Dial(addr string, timeout time.Duration) (net.Conn, error)
}

var (
	errNoNetwork    = errors.New("this replica reaches nobody")
	errDisconnected = errors.New("this replica is cut off")
)

// streams adapts a [Stream] for raft's transport, and tracks every open connection. The transport does
// not close its pooled connections, or wait for the goroutines that serve accepted ones. It would also
// wait for hours for a peer that stops reading in the middle of a snapshot.
type streams struct {
	self     string
	inner    Stream // nil: the replica can dial only itself
	accepted chan net.Conn
	closing  sync.Once
	closed   chan struct{}  // stops listen and Accept
	serving  sync.WaitGroup // listen, and each accepted connection until its handler has ended

	mu           sync.Mutex
	disconnected bool          // disconnect was called
	ended        chan struct{} // closed by disconnect
	conns        map[*trackedConn]struct{}

	blocked map[string]*time.Timer // timers by address; each fires when its address may be dialled again
}

func newStreams(self string, inner Stream) *streams {
	s := &streams{self: self, inner: inner, accepted: make(chan net.Conn),
		closed: make(chan struct{}), ended: make(chan struct{}), conns: make(map[*trackedConn]struct{}),
		blocked: make(map[string]*time.Timer)}
	if inner != nil {
		s.serving.Go(s.listen) // stopped by Close
	}
	return s
}

// listen accepts connections until the inner stream is closed.
func (s *streams) listen() {
	const acceptBackoff = 50 * time.Millisecond // after a failure to accept
	for {
		conn, err := s.inner.Accept()
		if err == nil {
			s.deliver(conn)
			continue
		}
		timer := time.NewTimer(acceptBackoff)
		select {
		case <-s.closed:
			timer.Stop()
			return
		case <-timer.C:
		}
		if errors.Is(err, net.ErrClosed) {
			return
		}
	}
}

// deliver passes conn to raft's transport, whose handler closes it.
func (s *streams) deliver(conn net.Conn) {
	w := s.track(conn, "")
	if w == nil {
		return
	}
	select {
	case s.accepted <- w:
	case <-s.closed:
		w.Close()
	}
}

// Accept implements net.Listener.
func (s *streams) Accept() (net.Conn, error) {
	select {
	case conn := <-s.accepted:
		return conn, nil
	case <-s.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (s *streams) Close() (err error) {
	s.closing.Do(func() {
		close(s.closed)
		if s.inner != nil {
			err = s.inner.Close()
		}
	})
	return err
}

// Addr implements net.Listener: the virtual address.
func (s *streams) Addr() net.Addr { return virtual(s.self) }

// virtual is a net.Addr for a replica's virtual address, which is not a network address.
type virtual string

func (virtual) Network() string  { return "cloakroom" }
func (v virtual) String() string { return string(v) }

// Dial implements raft.StreamLayer.
func (s *streams) Dial(addr raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	if string(addr) == s.self {
		return s.dialSelf()
	}
	if s.inner == nil {
		return nil, errNoNetwork
	}
	if s.isDisconnected() || s.isBlocked(string(addr)) {
		return nil, errDisconnected
	}
	conn, err := s.inner.Dial(string(addr), min(timeout, dialTimeout))
	if err != nil {
		return nil, fmt.Errorf("dial replica: %w", err)
	}
	if w := s.track(conn, string(addr)); w != nil {
		return w, nil
	}
	return nil, errDisconnected
}

// dialSelf returns a pipe to this replica, for the one message of [transport.elect].
func (s *streams) dialSelf() (net.Conn, error) {
	near, far := net.Pipe()
	w := s.track(near, s.self)
	if w == nil {
		far.Close()
		return nil, errDisconnected
	}
	s.deliver(far)
	return w, nil
}

// track registers an open connection. After disconnect, it closes the connection and returns nil.
func (s *streams) track(conn net.Conn, to string) *trackedConn {
	w := &trackedConn{Conn: conn, streams: s, to: to}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.disconnected {
		conn.Close()
		return nil
	}
	if to == "" {
		s.serving.Add(1)
	}
	s.conns[w] = struct{}{}
	return w
}

// untrack removes w from the open connections.
func (s *streams) untrack(w *trackedConn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, w)
}

func (s *streams) isDisconnected() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.disconnected
}

// dialled reports whether a connection to addr is open.
func (s *streams) dialled(addr raft.ServerAddress) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for w := range s.conns {
		if w.to == string(addr) {
			return true
		}
	}
	return false
}

// blockTime is how long a blocked peer is not dialled. It is long enough for several of raft's requests
// to fail, and too short for the peer to start an election.
const blockTime = 200 * time.Millisecond

// blockPeer closes all connections to addr, and refuses to dial it for blockTime.
func (s *streams) blockPeer(addr raft.ServerAddress) {
	s.mu.Lock()
	s.blocked[string(addr)] = time.NewTimer(blockTime)
	s.mu.Unlock()
	s.disconnectFrom(addr)
}

// isBlocked reports whether addr must not be dialled now.
func (s *streams) isBlocked(addr string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	timer := s.blocked[addr]
	if timer == nil {
		return false
	}
	select {
	case <-timer.C:
		delete(s.blocked, addr)
		return false
	default:
		return true
	}
}

// disconnectFrom closes all connections that this replica dialled to addr.
func (s *streams) disconnectFrom(addr raft.ServerAddress) {
	s.disconnectIf(func(w *trackedConn) bool { return w.to == string(addr) })
}

// disconnect closes every connection and refuses new ones permanently.
func (s *streams) disconnect() {
	s.mu.Lock()
	if !s.disconnected {
		s.disconnected = true
		close(s.ended)
	}
	s.mu.Unlock()
	s.disconnectIf(func(*trackedConn) bool { return true })
}

// disconnectIf closes the open connections for which want returns true.
func (s *streams) disconnectIf(want func(*trackedConn) bool) {
	s.mu.Lock()
	var picked []*trackedConn
	for w := range s.conns {
		if want(w) {
			picked = append(picked, w)
		}
	}
	s.mu.Unlock()
	for _, w := range picked {
		w.disconnect()
	}
}

// sweep is called once a second. It closes connections that have been idle for long, and those on which
// a transfer has moved no byte for the whole second.
func (s *streams) sweep() {
	s.disconnectIf(func(w *trackedConn) bool {
		stalled, idle := w.poll()
		return stalled || idle
	})
}
