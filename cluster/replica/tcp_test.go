package replica

import (
	"errors"
	"net"
	"sync"
	"testing"
	"time"
)

// loopback connects replicas over real TCP, one listener each.
type loopback struct {
	t  testing.TB
	mu sync.Mutex
	at map[string]string // virtual address → host and port
}

type loopbackPort struct {
	net.Listener
	to *loopback
}

func newLoopback(t testing.TB) *loopback { return &loopback{t: t, at: make(map[string]string)} }

func (l *loopback) open(addr string) Stream {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		l.t.Fatal(err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.at[addr] = listener.Addr().String()
	return loopbackPort{listener, l}
}

func (p loopbackPort) Dial(addr string, timeout time.Duration) (net.Conn, error) {
	p.to.mu.Lock()
	at, ok := p.to.at[addr]
	p.to.mu.Unlock()
	if !ok {
		return nil, errors.New("unknown replica")
	}
	return net.DialTimeout("tcp", at, timeout)
}

func TestReplicationFailoverAndJoiningWorkOverTCP(t *testing.T) {
	g := newGroup(t, nil)
	g.stream = newLoopback(t).open
	g.found("a")
	for _, name := range []string{"b", "c"} {
		g.join(name)
	}
	for range 100 {
		g.proposeUntilAcked(1000)
	}
	g.same("a", "b", "c")
	g.end(g.peers["a"])
	delete(g.peers, "a")
	g.proposeUntilAcked(1000)
	g.remove("r-a")
	g.join("d")
	g.same("b", "c", "d")
}
