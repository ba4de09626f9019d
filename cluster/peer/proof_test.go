package peer

import (
	"crypto/tls"
	"errors"
	"net"
	"testing"
	"testing/synctest"

	"cloakroom"
	"cloakroom/cluster/peer/peertest"
)

// boundOf returns the exported TLS keying material that binds a proof to the connection.
func boundOf(t testing.TB, conn *tls.Conn) (bound [32]byte) {
	t.Helper()
	if conn.Handshake() != nil {
		return bound // the next write reports the error
	}
	state := conn.ConnectionState()
	value, err := state.ExportKeyingMaterial(bindLabel, nil, len(bound))
	if err != nil {
		t.Fatal(err)
	}
	return [32]byte(value)
}

// proven writes a valid proof of the keys into a message.
func proven(t testing.TB, conn *tls.Conn, by byte, before, message []byte) []byte {
	t.Helper()
	proof, _ := testKeys.Prove(statement(by, boundOf(t, conn), before, message))
	copy(message[len(message)-proofBytes:], proof[:])
	return message
}

// answerTo encodes an answer to a hello, with a valid proof of the keys if it admits the caller.
func (r *rig) answerTo(conn *tls.Conn, h *hello, say answer) []byte {
	message := say.append(nil)
	if say.refusal != admitted {
		return message
	}
	return proven(r.t, conn, byAnswerer, h.append(nil), message)
}

// sealed is the Prove function of a node that has no keys.
func sealed([]byte) (none [proofBytes]byte, ok bool) { return none, false }

// hellosByKind returns a hello from node a to b for each kind of connection that requires the keys.
func (r *rig) hellosByKind() map[string]hello {
	_, registered, _ := r.resolve("a")
	me, _ := parseIncarnation(registered)
	h := hello{cluster: testCluster, incarnation: me, node: "a", wantNode: "b"}
	hellos := map[string]hello{}
	for name, k := range map[string]kind{"calls": calls, "raft": raft, "gossip": gossip, "newcomer": newcomer} {
		if h.kind = k; k == raft {
			h.want, h.source = endpoint{4, 2, "b1"}, "a1"
		} else {
			h.want, h.source = endpoint{}, ""
		}
		hellos[name] = h
	}
	return hellos
}

// startPair starts a and b. b accepts guests, newcomers, gossip and raft streams.
func (r *rig) startPair(t *testing.T, change ...func(*Config)) (a, b *Port) {
	all := func(cfg *Config) {
		cfg.Guests, cfg.Newcomers = []uint8{7}, []uint8{7, 8}
		cfg.Gossip = func(conn net.Conn, _ Peer) { conn.Close() }
	}
	a, b = r.start("a"), r.start("b", append(change, all)...)
	openStream(t, b, replicaConfig("b1", nil))
	return a, b
}

// sendHello connects to b with the certificate, sends the hello that sign returns, and returns b's refusal code.
func (r *rig) sendHello(as *tls.Certificate, k kind, sign func(*tls.Conn) []byte) refusal {
	r.t.Helper()
	conn := r.rawTLS("b:1", as, k.protocol())
	defer conn.Close()
	conn.Write(sign(conn))
	a, err := readAnswer(conn)
	if err != nil {
		r.t.Fatal(err)
	}
	return a.refusal
}

// A caller with a node's TLS key, certificate and registered incarnation, but without the cluster's keys, is only a guest.
func TestAStolenKeyIsNoMember(t *testing.T) {
	bubbled(t, func(t *testing.T, r *rig) {
		_, b := r.startPair(t)
		_, registered, _ := r.resolve("a")
		stolen := r.ca.Node("a")
		for name, h := range r.hellosByKind() {
			if why := r.sendHello(&stolen, h.kind, func(c *tls.Conn) []byte { return proven(t, c, byDialler, nil, h.append(nil)) }); why != admitted {
				t.Errorf("%s: the node itself is refused: %q", name, why.reason())
			}
			if why := r.sendHello(&stolen, h.kind, func(*tls.Conn) []byte { return h.append(nil) }); why != refusedProof {
				t.Errorf("%s without a proof: %q", name, why.reason())
			}
		}
		for name, prove := range map[string]func([]byte) ([32]byte, bool){"sealed": sealed, "other-keys": peertest.Keys("made up").Prove} {
			cfg := r.config("a")
			cfg.Incarnation, cfg.Listen, cfg.Certificate, cfg.Prove = registered, name+":1", stolen, prove
			thief, err := Open(cfg)
			if err != nil {
				t.Fatal(err)
			}
			defer thief.Close()
			if _, err := thief.Call(t.Context(), "b", 7, nil); !errors.Is(err, ErrUnreachable) {
				t.Errorf("%s: called as a member: %v", name, err)
			}
			if _, _, err := thief.CallNew(t.Context(), "b:1", 8, nil); !errors.Is(err, ErrUnreachable) {
				t.Errorf("%s: called as a newcomer: %v", name, err)
			}
			for method, want := range map[uint8]error{7: nil, 8: cloakroom.ErrDenied, 1: cloakroom.ErrDenied} {
				if _, _, err := thief.CallAt(t.Context(), "b:1", method, nil); !errors.Is(err, want) {
					t.Errorf("%s: method %d as a guest: %v", name, method, err)
				}
			}
		}
		synctest.Wait() // the port counts a refusal after it has sent it
		if n := b.Stats().Refused[refusedProof.reason()]; n != 6 {
			t.Error(n, "were refused for want of a proof")
		}
	})
}

// A proof is valid for one side of one connection, and cannot be replayed on another.
func TestAProofIsGoodForOneConnection(t *testing.T) {
	bubbled(t, func(t *testing.T, r *rig) {
		a, _ := r.startPair(t)
		mine := r.ca.Node("a")
		for name, h := range r.hellosByKind() {
			var seen []byte
			r.sendHello(&mine, h.kind, func(c *tls.Conn) []byte {
				seen = proven(t, c, byDialler, nil, h.append(nil))
				return seen
			})
			if why := r.sendHello(&mine, h.kind, func(*tls.Conn) []byte { return seen }); why != refusedProof {
				t.Errorf("%s, replayed: %q", name, why.reason())
			}
			if why := r.sendHello(&mine, h.kind, func(c *tls.Conn) []byte { return proven(t, c, byAnswerer, nil, h.append(nil)) }); why != refusedProof {
				t.Errorf("%s, with a proof of the other side: %q", name, why.reason())
			}
			if why := r.sendHello(&mine, h.kind, func(c *tls.Conn) []byte {
				said := proven(t, c, byDialler, nil, h.append(nil))
				said[headBytes+16+15]++ // the incarnation
				return said
			}); why != refusedProof {
				t.Errorf("%s, changed on the way: %q", name, why.reason())
			}
		}

		// An impostor with b's TLS key hands a's own proof back.
		you, _ := parseIncarnation(r.newIncarnation())
		r.register("c", "c:1", you.String())
		stop := r.impostor("c:1", r.ca.Node("c"), func(_ *tls.Conn, h *hello) []byte {
			return (&answer{incarnation: you, node: "c", proof: h.proof}).append(nil)
		})
		if _, err := a.Call(t.Context(), "c", 1, []byte("secret")); !errors.Is(err, refusedProof) {
			t.Error("reflected:", err)
		}
		if said := stop(); len(said) > 0 {
			t.Errorf("%d bytes were sent to a peer that reflects", len(said))
		}
	})
}

// A sealed node cannot verify proofs, so it answers only guest calls.
func TestASealedNodeHasNoMembers(t *testing.T) {
	bubbled(t, func(t *testing.T, r *rig) {
		a, b := r.startPair(t, func(cfg *Config) { cfg.Prove = sealed })
		mine := r.ca.Node("a")
		for name, h := range r.hellosByKind() {
			if why := r.sendHello(&mine, h.kind, func(c *tls.Conn) []byte { return proven(t, c, byDialler, nil, h.append(nil)) }); why != refusedSealed {
				t.Errorf("%s: %q", name, why.reason())
			}
		}
		if _, who, err := a.CallAt(t.Context(), "b:1", 7, nil); err != nil || who.Node != "b" || who.Admitted {
			t.Errorf("as a guest: %+v, %v", who, err)
		}
		if _, err := b.Call(t.Context(), "a", 7, nil); !errors.Is(err, errSealed) || !errors.Is(err, ErrUnreachable) {
			t.Error("a sealed node calls:", err)
		}
	})
}

// Guest connections made with a stolen TLS key do not evict the real node's connection.
func TestGuestConnectionsInANodesNameDoNotEvictItsMemberConnection(t *testing.T) {
	bubbled(t, func(t *testing.T, r *rig) {
		a, _ := r.startPair(t)
		wantReachable(t, a, "b")
		first := a.way("b")
		mine := r.ca.Node("a")
		for range maxPerNode + 1 {
			conn := r.rawTLS("b:1", &mine, guest.protocol())
			defer conn.Close()
			h := r.hellosByKind()["calls"]
			h.kind = guest
			conn.Write(h.append(nil))
			if a, err := readAnswer(conn); err != nil || a.refusal != admitted {
				t.Fatal(a, err)
			}
		}
		if wantReachable(t, a, "b"); a.way("b") != first {
			t.Error("the node's connection was cut")
		}
	})
}
