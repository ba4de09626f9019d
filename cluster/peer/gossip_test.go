package peer

import (
	"errors"
	"io"
	"net"
	"testing"
	"time"
)

type heard struct {
	conn net.Conn
	from Peer
}

// gossips starts a node, and returns the connections that reach its Gossip handler.
func (r *rig) gossips(node string) (*Port, chan heard) {
	arrived := make(chan heard, maxPerNode+1)
	return r.start(node, func(c *Config) {
		c.Gossip = func(conn net.Conn, from Peer) { arrived <- heard{conn, from} }
	}), arrived
}

func TestGossipConnectsOnlyToTheRegisteredIncarnationOfANode(t *testing.T) {
	r := newRig(t, nil)
	a, _ := r.gossips("a")
	b, arrived := r.gossips("b")
	out, err := a.DialGossip(t.Context(), "b")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := out.Write([]byte("rumour")); err != nil {
		t.Fatal(err)
	}
	in := <-arrived
	got := make([]byte, 6)
	if _, err := io.ReadFull(in.conn, got); err != nil || string(got) != "rumour" {
		t.Errorf("got %q, %v", got, err)
	}
	if _, incarnation, _ := r.resolve("a"); in.from != (Peer{Node: "a", Incarnation: incarnation, Admitted: true, Key: in.from.Key, Bound: in.from.Bound}) {
		t.Errorf("from %+v", in.from)
	}
	if out.RemoteAddr().String() != "b" || in.conn.RemoteAddr().String() != "a" {
		t.Error("addresses are not the nodes' names:", out.RemoteAddr(), in.conn.RemoteAddr())
	}

	// Gossip does not connect to a different incarnation than the registered one.
	r.register("b", b.Addr(), r.newIncarnation())
	if _, err := a.DialGossip(t.Context(), "b"); !errors.Is(err, ErrRefused) {
		t.Error("another life was dialled:", err)
	}
	if _, err := a.DialGossip(t.Context(), "nobody"); !errors.Is(err, ErrUnreachable) {
		t.Error("a node that is not registered was dialled:", err)
	}
}

func TestGossipEndsWithMembership(t *testing.T) {
	r := newRig(t, nil)
	a, _ := r.gossips("a")
	b, arrived := r.gossips("b")
	out, err := a.DialGossip(t.Context(), "b")
	if err != nil {
		t.Fatal(err)
	}
	in := <-arrived
	r.remove("a")
	b.Review()
	in.conn.SetReadDeadline(time.Now().Add(10 * time.Second))
	if _, err := in.conn.Read(make([]byte, 1)); !errors.Is(err, net.ErrClosed) {
		t.Error("the connection of a removed node:", err)
	}
	r.remove("b")
	a.Review()
	if _, err := out.Write([]byte("x")); err == nil {
		t.Error("wrote to a node that is not registered")
	}
	if _, err := a.DialGossip(t.Context(), "b"); err == nil {
		t.Error("a removed node was dialled")
	}
}

// Gossip connections and call connections do not evict each other, and each node may hold only a limited number.
func TestGossipConnectionsAreLimitedSeparatelyFromCallConnections(t *testing.T) {
	r := newRig(t, nil)
	a, _ := r.gossips("a")
	_, arrived := r.gossips("b")
	if _, err := a.Call(t.Context(), "b", 1, []byte("x")); err != nil {
		t.Fatal(err)
	}
	first, err := a.DialGossip(t.Context(), "b")
	if err != nil {
		t.Fatal(err)
	}
	in := <-arrived // the first dial's connection, taken before the others arrive
	for range maxPerNode {
		if _, err := a.DialGossip(t.Context(), "b"); err != nil {
			t.Fatal(err)
		}
	}
	in.conn.SetReadDeadline(time.Now().Add(10 * time.Second))
	if _, err := in.conn.Read(make([]byte, 1)); !errors.Is(err, net.ErrClosed) {
		t.Error("the oldest of too many connections stays:", err)
	}
	first.Close()
	if got := a.Stats().Calls; got != 1 {
		t.Fatal(got, "calls")
	}
	before := a.Stats().Connections
	if _, err := a.Call(t.Context(), "b", 1, []byte("x")); err != nil || a.Stats().Connections != before {
		t.Error("gossip cost the calls their connection:", err)
	}
}

func TestDialGossipFailsBetweenNodesWithoutGossip(t *testing.T) {
	r := newRig(t, nil)
	a := r.start("a")
	r.start("b")
	if _, err := a.DialGossip(t.Context(), "b"); !errors.Is(err, ErrUnreachable) {
		t.Error(err)
	}
}
