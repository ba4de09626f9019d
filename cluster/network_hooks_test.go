package cluster

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/peer"
	"cloakroom/cluster/peer/peertest"
	"cloakroom/cluster/wire"
)

// keyless is the Prove function of a node without keys.
func keyless([]byte) (none [32]byte, ok bool) { return none, false }

// awaitRefusal retries a node's join with a doubling timeout until rightly accepts the error. A refused node keeps trying until its
// timeout.
func (h *testCluster) awaitRefusal(name string, rightly func(error) bool) {
	h.t.Helper()
	usual := h.patience
	defer func() { h.patience = usual }()
	for h.patience = time.Second; ; h.patience *= 2 {
		n, err := h.open(name)
		switch {
		case err == nil:
			n.Kill()
			h.t.Fatalf("%s was let in", name)
		case rightly(err):
			return
		case h.patience > time.Minute:
			h.t.Fatalf("%s: %v", name, err)
		}
	}
}

// A node with a certificate but without the keys cannot register an incarnation. Otherwise it would count as recently heard, and
// could ask for the keys as a node that has just restarted.
func TestOnlyANodeWithTheKeysIsRegistered(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h := newTestCluster(t, 1, 1, func(name string, cfg *nodeConfig) {
			switch name {
			case "thief":
				cfg.Network.Hooks.Prove = peertest.Keys("made up").Prove
			case "bare":
				cfg.Network.Hooks.Prove = keyless
			}
			cfg.Network.Boot = 1
		})
		for name, want := range map[string]string{"thief": "no proof that it has the keys", "bare": "no keys"} {
			h.awaitRefusal(name, func(err error) bool { return strings.Contains(err.Error(), want) })
			if _, there := h.nodes["n1"].Directory().Node(name); there {
				t.Errorf("%s is registered", name)
			}
		}
		h.start("n2")
		one, _ := h.nodes["n1"].Directory().Node("n1")
		two, _ := h.nodes["n1"].Directory().Node("n2")
		if one.Boot != 1 || two.Boot != 1 || one.Key == two.Key || one.Key == [32]byte{} || two.Key == [32]byte{} {
			t.Errorf("registered %+v and %+v", one, two)
		}
		if silent, heard := h.nodes["n1"].SilentFor("n2", two.Incarnation); !heard || silent > time.Minute {
			t.Error("n2 was not heard for", silent, heard)
		}
		if _, heard := h.nodes["n1"].SilentFor("n2", one.Incarnation); heard {
			t.Error("a life of another node was heard")
		}
	})
}

// At its start, the directory's leader used to count every registered incarnation as recently heard. For a while, it would then give
// the keys to an old copy of a folder without asking any custodian.
func TestARegisteredIncarnationCountsAsHeardOnlyAfterContact(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h := newTestCluster(t, 1, 1, nil)
		n1 := h.node("n1")
		gone := directory.NodeInfo{Name: "n2", Incarnation: strings.Repeat("2", 32), Address: "127.0.0.1:1"}
		result, err := n1.ProposeDirectory(t.Context(), &directory.Command{PutNode: &directory.PutNode{Node: gone, Level: directory.Level}})
		if err = errors.Join(err, result.Err()); err != nil {
			t.Fatal(err)
		}
		n1.net.Tracker.Liveness(n1.Directory(), 0, n1.net.DeadAfterTicks) // as the leader does when it plans placement
		if silent, heard := n1.SilentFor(gone.Name, gone.Incarnation); heard {
			t.Errorf("heard, and silent for %v", silent)
		}
		n1.net.Tracker.RecordJoin(gone.Name, gone.Incarnation)
		if silent, heard := n1.SilentFor(gone.Name, gone.Incarnation); !heard || silent > time.Minute {
			t.Error("one that has just proven itself was not heard:", silent, heard)
		}
	})
}

// A caller with the keys but without a join token cannot become a member.
func TestANodeThatNobodyRegisteredIsNotLetIn(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h := newTestCluster(t, 1, 1, func(_ string, cfg *nodeConfig) { cfg.Network.Hooks.Unregistered = false })
		if _, err := h.open("n2"); !errors.Is(err, cloakroom.ErrConflict) || !strings.Contains(err.Error(), "needs a join token") {
			t.Error(err)
		}
		if view := h.nodes["n1"].Directory(); len(view.Nodes) != 1 {
			t.Errorf("nodes %+v", view.Nodes)
		}
	})
}

// A certificate with a node's name but another TLS key is not accepted as that node, whoever signed it.
func TestANodeIsKnownByItsKey(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h := newTestCluster(t, 2, 1, func(_ string, cfg *nodeConfig) { cfg.Network.Boot = 1 })
		n1 := h.nodes["n1"]
		h.end("n2", (*Cluster).Kill)
		h.change = func(_ string, cfg *nodeConfig) { cfg.Network.Boot = 2 } // h.ca.Node draws a new key
		h.awaitRefusal("n2", func(error) bool { return n1.net.Stats().Refused["another TLS key than the registered one"] > 0 })
	})
}

// Without a handler for requests for keys and renewals, a node refuses them, even from members.
func TestKeyAndRenewalRequestsAreDeniedWithoutAHandler(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h := newTestCluster(t, 2, 1, nil)
		n1, n2 := h.nodes["n1"], h.nodes["n2"]
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		for _, method := range []wire.Method{wire.Keys, wire.Renew} {
			if _, err := n1.net.Call(ctx, "n2", uint8(method), nil); !errors.Is(err, cloakroom.ErrDenied) {
				t.Errorf("%s: %v", method, err)
			}
			if _, _, err := n1.AskAt(ctx, n2.Addr(), method, nil); !errors.Is(err, cloakroom.ErrDenied) {
				t.Errorf("%s as a guest: %v", method, err)
			}
		}
		if _, _, err := (AnonymousClient{Addr: n2.Addr(), Pin: peer.KeyOf(h.ca.Root), Now: time.Now}).Ask(ctx, nil); err == nil {
			t.Error("a stranger was answered")
		}
		if who, err := n1.Identify(ctx, n2.Addr()); err != nil || who.Node != "n2" || who.Incarnation != n2.Incarnation() {
			t.Errorf("reached %+v, %v", who, err)
		}
	})
}
