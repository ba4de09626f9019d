package peer

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cloakroom/cluster/peer/peertest"
)

// slowWrites is a carrier whose outgoing connections delay each write. It counts them.
type slowWrites struct {
	Carrier
	dials atomic.Int64
}

func (s *slowWrites) Dial(ctx context.Context, addr string) (net.Conn, error) {
	s.dials.Add(1)
	conn, err := s.Carrier.Dial(ctx, addr)
	return slowWriteConn{conn}, err
}

type slowWriteConn struct{ net.Conn }

func (c slowWriteConn) Write(b []byte) (int, error) {
	after(900 * time.Millisecond)
	return c.Conn.Write(b)
}

// leaveHandshake returns a port whose dial to b has timed out in the handshake.
func leaveHandshake(t *testing.T, r *rig) (*Port, *slowWrites) {
	t.Helper()
	carrier := &slowWrites{Carrier: r.carrier}
	a := r.start("a", func(cfg *Config) { cfg.Carrier = carrier })
	r.start("b")
	from := time.Now()
	_, err := a.dial(t.Context(), "b:1", hello{kind: calls, wantNode: "b"})
	if took := time.Since(from); !errors.Is(err, ErrUnreachable) || took != defaultHandshake {
		t.Fatalf("got %v after %v", err, took)
	}
	return a, carrier
}

func TestTheNextDialContinuesASlowHandshake(t *testing.T) {
	bubbled(t, func(t *testing.T, r *rig) {
		a, carrier := leaveHandshake(t, r)
		l, err := a.dial(t.Context(), "b:1", hello{kind: calls, wantNode: "b"})
		if err != nil || carrier.dials.Load() != 1 {
			t.Fatalf("got %v with %d connections", err, carrier.dials.Load())
		}
		after(slowHandshakeFactor * defaultHandshake)
		if l.ctx.Err() != nil {
			t.Error("the connection was cut while in use")
		}
	})
}

func TestAHandshakeWithAnOldBootNumberIsLeftToExpire(t *testing.T) {
	bubbled(t, func(t *testing.T, r *rig) {
		a, carrier := leaveHandshake(t, r)
		a.SetBoot(7)
		if _, err := a.dial(t.Context(), "b:1", hello{kind: calls, wantNode: "b"}); err == nil || carrier.dials.Load() != 2 {
			t.Errorf("got %v with %d connections", err, carrier.dials.Load())
		}
		after(slowHandshakeFactor * defaultHandshake)
		synctest.Wait()
		if got := a.Stats().Connections; got != 0 {
			t.Errorf("%d connections are open", got)
		}
	})
}

// The old handshake would end in a connection to a node that the new roots do not trust.
func TestAHandshakeWithReplacedCredentialsIsNotContinued(t *testing.T) {
	bubbled(t, func(t *testing.T, r *rig) {
		a, carrier := leaveHandshake(t, r)
		next := peertest.NewCA(t, testCluster)
		if err := a.Trust(next.Node("a"), next.Roots()); err != nil {
			t.Fatal(err)
		}
		if _, err := a.dial(t.Context(), "b:1", hello{kind: calls, wantNode: "b"}); err == nil || carrier.dials.Load() != 2 {
			t.Errorf("got %v with %d connections", err, carrier.dials.Load())
		}
	})
}
