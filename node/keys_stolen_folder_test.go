package node_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/disk"
	"cloakroom/cluster/peer"
	"cloakroom/cluster/peer/peertest"
	"cloakroom/cluster/wire"
	"cloakroom/node"
	"cloakroom/node/folder"
	"cloakroom/node/internal/membership"
)

// openStolenPort opens a cluster port with the TLS key and certificate of a copied folder. The port
// pretends to be that incarnation of the node, and has only fake keys.
func openStolenPort(t *testing.T, of *node.Node, name, folder, incarnation string, welcome func(context.Context, peer.AnonymousCaller, []byte) []byte) *peer.Port {
	t.Helper()
	return openPortWith(t, of, name, folder, incarnation, welcome, peertest.Keys("made up").Prove)
}

// openPortWith is openStolenPort with a proof of the keys.
func openPortWith(t *testing.T, of *node.Node, name, folder, incarnation string, welcome func(context.Context, peer.AnonymousCaller, []byte) []byte,
	prove func([]byte) ([32]byte, bool)) *peer.Port {
	t.Helper()
	pair, err := tls.LoadX509KeyPair(filepath.Join(folder, "node.crt"), filepath.Join(folder, "node.key"))
	if err != nil {
		t.Fatal(err)
	}
	chain, err := os.ReadFile(filepath.Join(folder, "node.crt"))
	if err != nil {
		t.Fatal(err)
	}
	_, root := pem.Decode(chain)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(root)
	port, err := peer.Open(peer.Config{
		Cluster: of.DirectoryView().ClusterID, Node: name, Incarnation: incarnation, Certificate: pair, Roots: roots, Listen: freePort(t), Carrier: network(t), Now: time.Now,
		Resolve: func(string) (string, string, bool) { return of.ClusterAddr(), of.Life(), true },
		Admit:   func(string, string) error { return nil },
		Handle:  func(context.Context, peer.Peer, uint8, []byte) ([]byte, error) { return nil, nil },
		Prove:   prove, HandleAnonymous: welcome,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(port.Close)
	return port
}

// A copy of a node's folder and the node's public incarnation used to be enough to impersonate it,
// change the directory, and then ask for the keys.
func TestCopiedFolderCannotImpersonateTheNode(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newCluster(t, options{disk: "continuous"})
		n, cfg, before := s.node, s.cfg, len(s.node.DirectoryView().Domains)
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		_, who, err := openStolenPort(t, n, "n1", cfg.Folder, "00000000000000000000000000000001", nil).
			CallAt(ctx, n.ClusterAddr(), uint8(wire.Ping), (&wire.PingRequest{}).Append(nil))
		if err != nil || who.Incarnation != n.Life() {
			t.Fatalf("the node does not say who it is: %+v, %v", who, err)
		}

		port := openStolenPort(t, n, "n1", cfg.Folder, who.Incarnation, nil)
		data, err := (&directory.Command{PutDomain: &directory.PutDomain{Name: "thieves"}}).Append(nil)
		if err != nil {
			t.Fatal(err)
		}
		change := (&wire.ChangeRequest{Data: data}).Append(nil)
		if _, err := port.Call(ctx, "n1", uint8(wire.Change), change); !errors.Is(err, peer.ErrRefused) {
			t.Error("changed the directory as a member:", err)
		}
		if _, err := port.DialGossip(ctx, "n1"); !errors.Is(err, peer.ErrRefused) {
			t.Error("gossips:", err)
		}
		join := wire.JoinRequest{Node: "n1", Incarnation: who.Incarnation, Address: port.Addr(), Boot: 99}
		if _, _, err := port.CallNew(ctx, n.ClusterAddr(), uint8(wire.Join), join.Append(nil)); !errors.Is(err, peer.ErrRefused) {
			t.Error("asked to be registered:", err)
		}
		for method := range wire.Method(64) {
			_, _, err := port.CallAt(ctx, n.ClusterAddr(), uint8(method), change)
			open := method == wire.Ping || method == wire.Keys || method == wire.Renew || method == wire.OfferKeys || method == wire.Seal || method == wire.Stall ||
				method == wire.Level
			if errors.Is(err, cloakroom.ErrDenied) == open {
				t.Errorf("%s as a guest: %v", method, err)
			}
		}
		if domains := n.DirectoryView().Domains; len(domains) > before {
			t.Errorf("domains %+v", domains)
		}
	})
}

// proxy forwards connections to a target that the test can change. Existing connections keep their
// target.
type proxy struct {
	net.Listener
	to atomic.Pointer[string]
}

func newProxy(t *testing.T, to string) *proxy {
	t.Helper()
	l, err := network(t).Listen(freePort(t))
	if err != nil {
		t.Fatal(err)
	}
	d := &proxy{Listener: l}
	d.to.Store(&to)
	var running sync.WaitGroup
	running.Go(func() { // ends with the listener
		for {
			from, err := l.Accept()
			if err != nil {
				return
			}
			running.Go(func() { d.forward(network(t), from) }) // ends with the nodes
		}
	})
	t.Cleanup(func() { l.Close(); running.Wait() })
	return d
}

func (d *proxy) forward(carrier peer.Carrier, from net.Conn) {
	defer from.Close()
	to, err := carrier.Dial(context.Background(), *d.to.Load())
	if err != nil {
		return
	}
	back := make(chan struct{})
	go func() { // ends with either connection
		defer close(back)
		io.Copy(from, to)
		from.Close()
	}()
	io.Copy(to, from)
	to.Close()
	<-back
}

// An attacker has a copy of a running node's folder, and redirects the node's address to the copy. The
// running incarnation has not ended, whoever answers at that address.
func TestCopyOfARunningNodeGetsNoKeys(t *testing.T) {
	bubble(t, func(t *testing.T) {
		e := newCluster(t, options{nodes: 1})
		cfg := e.joinerConfig("n2", e.token())
		way := newProxy(t, cfg.Network.Listen)
		cfg.Network.Advertise = way.Addr().String()
		c := e.run(cfg)
		c.waitReady()
		e.waitSettled()

		await(t, "a copy during which no file was renamed", func() bool {
			cfg.Folder = filepath.Join(t.TempDir(), "copied")
			return os.CopyFS(cfg.Folder, os.DirFS(c.cfg.Folder)) == nil
		})
		// The running node keeps raising its start number, which would give the copy away sooner.
		copied, err := folder.Open(disk.OS(), cfg.Folder)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(copied.Update(func(n *folder.Node) { n.Boot, n.DirectoryBoot = 1<<40, 1<<40 }), copied.Close()); err != nil {
			t.Fatal(err)
		}
		cfg.Network = &node.Network{Listen: freePort(t), Advertise: cfg.Network.Advertise}
		way.to.Store(&cfg.Network.Listen)
		if err := e.run(cfg).waitFailed(); !strings.Contains(err.Error(), "n2 runs, and somebody else answers at its address") {
			t.Error("the copy:", err)
		}
		if !strings.Contains(e.logs.String(), "the keys were not handed over") {
			t.Error("nobody was alarmed")
		}
	})
}

// A joining node identifies the cluster by its CA, so a stolen TLS key of any node passes. The
// attacker used to receive the join token, and could join with it.
func TestAJoinRequestCapturedWithAStolenNodeKeyCannotBeReplayed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		e := newCluster(t, options{nodes: 1})
		c := e.join("n2")
		c.waitReady()
		shown := make(chan []byte, 1)
		port := openStolenPort(t, c.node, "n2", c.cfg.Folder, c.node.Life(), func(_ context.Context, _ peer.AnonymousCaller, request []byte) []byte {
			select {
			case shown <- bytes.Clone(request):
			default:
			}
			return nil
		})
		token, err := membership.ParseJoinToken(e.token())
		if err != nil {
			t.Fatal(err)
		}
		cluster := token.Addresses[0]
		token.Addresses = []string{port.Addr()}
		text, err := token.Append(nil)
		if err != nil {
			t.Fatal(err)
		}
		e.run(e.joinerConfig("n3", text))
		var request []byte
		select {
		case request = <-shown:
		case <-time.After(60 * time.Second):
			t.Fatal("nobody came to the thief")
		}
		body, _, err := peer.AnonymousClient{Addr: cluster, Pin: token.Pin, Carrier: network(t), Now: time.Now}.Ask(t.Context(), request)
		if err != nil {
			t.Fatal(err)
		}
		var reply wire.EnterReply
		if err := reply.Decode(body); err != nil || reply.Verdict != wire.BadToken {
			t.Errorf("the thief hears %s, %v", reply.Verdict, err)
		}
	})
}
