package peer

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"cloakroom/cluster/cert"
	"cloakroom/cluster/peer/peertest"
)

// from returns the rig's network as the named host sees it.
func (r *rig) from(host string) Carrier {
	return peertest.Host{Network: r.carrier.(*peertest.Network), Name: host}
}

// rawFrom is raw from a host of that name.
func (r *rig) rawFrom(host, addr string) net.Conn {
	r.t.Helper()
	was := r.carrier
	defer func() { r.carrier = was }()
	r.carrier = r.from(host)
	return r.raw(addr)
}

// One host used to be able to take all sixteen connections that joining nodes may use.
func TestOneHostCannotTakeAllConnectionsForJoiningNodes(t *testing.T) {
	bubbled(t, func(t *testing.T, r *rig) {
		r.start("b", r.withAnonymousHandler(func(ctx context.Context, _ AnonymousCaller, question []byte) []byte {
			if string(question) == "slow" {
				<-ctx.Done()
			}
			return []byte("in")
		}))
		ends := make(chan error, maxUnauthenticated)
		for range maxUnauthenticated {
			go func() { // ends with its answer
				k := r.anonymousClient("b:1")
				k.Carrier = r.from("one")
				_, _, err := k.Ask(context.Background(), []byte("slow"))
				ends <- err
			}()
		}
		synctest.Wait()
		k := r.anonymousClient("b:1")
		k.Carrier = r.from("two")
		if _, _, err := k.Ask(t.Context(), []byte("q")); err != nil {
			t.Error("another host:", err)
		}
		busy := 0
		for range maxUnauthenticated {
			if err := <-ends; errors.Is(err, ErrBusy) {
				busy++
			}
		}
		if busy != maxUnauthenticated-maxUnauthenticatedPerOrigin {
			t.Errorf("%d of one host were told to come again", busy)
		}
	})
}

// An anonymous caller that keeps its connection open after the answer blocks nobody.
func TestAnsweredAnonymousConnectionsLeftOpenBlockNoNewCaller(t *testing.T) {
	bubbled(t, func(t *testing.T, r *rig) {
		r.start("b", r.withAnonymousHandler(func(context.Context, AnonymousCaller, []byte) []byte { return []byte("in") }))
		for i := range maxUnauthenticated {
			conf := &tls.Config{RootCAs: r.ca.Roots(), ServerName: cert.ServerName, NextProtos: []string{joinProtocol}}
			conn := tls.Client(r.rawFrom(fmt.Sprint("h", i), "b:1"), conf)
			dst, at := beginMessage(nil, questionMagic, 0)
			if _, err := conn.Write(endMessage(append(dst, 'q'), at)); err != nil {
				t.Fatal(err)
			}
		}
		synctest.Wait()
		if _, _, err := r.anonymousClient("b:1").Ask(t.Context(), []byte("q")); err != nil {
			t.Error(err)
		}
	})
}

// A flood from one host evicts that host's connections, not the handshake of a node on another host.
func TestAConnectionFloodFromOneHostEvictsOnlyThatHostsConnections(t *testing.T) {
	bubbled(t, func(t *testing.T, r *rig) {
		b := r.start("b")
		certificate := r.ca.Node("c")
		conn := tls.Client(r.rawFrom("two", "b:1"), &tls.Config{RootCAs: r.ca.Roots(), ServerName: cert.ServerName,
			NextProtos: []string{calls.protocol()}, Certificates: []tls.Certificate{certificate}})
		synctest.Wait()
		for range 2 * maxNonMembers {
			r.rawFrom("one", "b:1")
			synctest.Wait()
		}
		if err := conn.Handshake(); err != nil {
			t.Error(err)
		}
		synctest.Wait()
		if got := b.Stats().Connections; got != maxNonMembers {
			t.Errorf("%d connections", got)
		}
	})
}

// A guest may keep its connection only for the length of a call, and may send only small bodies.
func TestAGuestConnectionIsLimitedInLifetimeAndBodySize(t *testing.T) {
	bubbled(t, func(t *testing.T, r *rig) {
		a := r.start("a", func(cfg *Config) { cfg.Guests = []uint8{7} })
		b := r.start("b")
		r.remove("b")
		if _, _, err := b.CallAt(t.Context(), "a:1", 7, make([]byte, maxGuestBody)); err != nil {
			t.Error(err)
		}
		if _, _, err := b.CallAt(t.Context(), "a:1", 7, make([]byte, maxGuestBody+1)); err == nil {
			t.Error("a guest may send what it likes")
		}
		l, err := b.dial(t.Context(), "a:1", hello{kind: guest})
		if err != nil {
			t.Fatal(err)
		}
		if b.newCaller(l, nil) == nil { // it has no call pending, so it is not pinged
			t.Fatal("cut")
		}
		after(MaxCall + time.Second)
		synctest.Wait()
		if got := a.Stats().Connections; got != 0 {
			t.Errorf("%d connections are left", got)
		}
	})
}
