package node_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"cloakroom/cluster/disk"
	"cloakroom/cluster/peer"
	"cloakroom/internal/ui/health"
	"cloakroom/node"
)

type dialFunc = func(ctx context.Context, addr string) (net.Conn, error)

// brokenDials is a network on which fault, while it is set, takes the place of every dial.
type brokenDials struct {
	peer.Carrier
	fault atomic.Pointer[dialFunc]
}

func (b *brokenDials) Dial(ctx context.Context, addr string) (net.Conn, error) {
	if fault := b.fault.Load(); fault != nil {
		return (*fault)(ctx, addr)
	}
	return b.Carrier.Dial(ctx, addr)
}

// withBrokenDials calls start, whose node dials with fault until mend is called.
func withBrokenDials(t *testing.T, fault dialFunc, start func() *testNode) (h *testNode, mend func()) {
	broken := &brokenDials{Carrier: network(t)}
	broken.fault.Store(&fault)
	networks.Store(t, broken)
	defer networks.Store(t, broken.Carrier)
	return start(), func() { broken.fault.Store(nil) }
}

func noSuchHost(context.Context, string) (net.Conn, error) {
	return nil, &net.DNSError{Err: "no such host", Server: "10.9.9.9:53", IsNotFound: true}
}

// problems returns what `health` prints at a node.
func (h *testNode) problems() string {
	public := h.node.Operators().Public()
	if !public.Ready {
		return fmt.Sprint(health.OfNode(&public, "").Problems)
	}
	var c health.Cluster
	if err := json.Unmarshal(must[[]byte](h.t)(h.node.Operators().FullStatus(h.t.Context())), &c); err != nil {
		h.t.Fatal(err)
	}
	return fmt.Sprint(c.Judge().Problems)
}

func (h *testNode) waitProblem(texts ...string) {
	h.t.Helper()
	for end := time.Now().Add(time.Minute); len(texts) > 0; {
		if said := h.problems(); strings.Contains(said, texts[0]) {
			texts = texts[1:]
		} else if <-time.After(time.Second / 2); time.Now().After(end) {
			h.t.Fatalf("health at %s does not say %q: %s", h.node.Name(), texts[0], said)
		}
	}
}

// followStall waits until the node's health and log, and the health of the others, give the reason and the advice.
// After remedy the node must become ready.
func (h *testNode) followStall(reason, advice string, remedy func(), others ...*testNode) {
	h.t.Helper()
	for _, at := range append(others, h) {
		at.waitProblem(reason, advice)
	}
	h.waitLog(advice)
	remedy()
	h.waitReady()
}

func TestASealedNodeReportsWhyItCannotReachItsPeers(t *testing.T) {
	if testing.Short() {
		t.Skip("restarts a node seven times")
	}
	bubble(t, func(t *testing.T) {
		s, foreign := newCluster(t, options{nodes: 3, disk: "continuous"}), newCluster(t, options{disk: "continuous"})
		n1, direct := s.nodes["n1"], network(t)
		restart := func(fault dialFunc) (*testNode, func()) {
			s.kill("n3")
			return withBrokenDials(t, fault, func() *testNode { return s.start("n3") })
		}

		n3, mend := restart(noSuchHost)
		n3.followStall("it cannot look up n1 at ", "repair DNS on the machine that waits", func() {
			<-time.After(65 * time.Second)
			if said, lines := n3.problems(), strings.Count(n3.logs.String(), `msg="this node waits"`); lines != 2 || strings.Contains(said, "10.9.9.9") || strings.Contains(said, "cloakroom unseal") {
				t.Errorf("%d lines in the log, want 2, and health says %s", lines, said)
			}
			mend()
		}, n1, s.nodes["n2"])

		n3, mend = restart(func(ctx context.Context, _ string) (net.Conn, error) { <-ctx.Done(); return nil, ctx.Err() })
		n3.followStall("does not answer", "start that machine, or open its cluster port", mend, n1)

		n3, mend = restart(func(context.Context, string) (net.Conn, error) { return nil, syscall.ECONNREFUSED })
		n3.followStall("refuses the connection", "if it runs, check its cluster.listen and the firewalls", mend, n1)

		n3, mend = restart(func(ctx context.Context, _ string) (net.Conn, error) {
			return direct.Dial(ctx, foreign.node.ClusterAddr())
		})
		n3.followStall("another cluster or service answers", "stop what answers there", mend, n1)

		n3, mend = restart(func(ctx context.Context, _ string) (net.Conn, error) {
			return direct.Dial(ctx, strings.TrimPrefix(n1.url, "http://"))
		})
		n3.followStall("the handshake with n1", "check that this is its cluster port", mend, n1)

		var wall clock
		wall.set(time.Until(time.Unix(60, 0)))
		s.kill("n3")
		s.start("n3", withClock(&wall)).followStall("is not valid at this time", "compare the clocks of both machines, and correct", func() {
			n1.waitProblem("the handshake with n3", "compare the clocks")
			wall.set(0)
		})

		s.kill("n3")
		wall.set(-4 * hundredDays) // it gets the keys, and then signs a certificate that has expired
		s.start("n3").followStall("the clock of n3 is 400 days behind", "check its time synchronization", func() { wall.set(0) }, n1)
	})
}

func TestANodeThatJoinsNamesWhatItWaitsFor(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newCluster(t, options{disk: "continuous"})
		cfg := s.joinerConfig("n2", s.token())
		s.kill("n1")
		n1 := s.startSealed()
		if said := n1.problems(); !strings.Contains(said, "it is the only node") || strings.Contains(said, "running nodes") {
			t.Errorf("the only node says %s", said)
		}
		n2, mend := withBrokenDials(t, noSuchHost, func() *testNode { return s.run(cfg) })
		n2.waitProblem("it cannot look up ")
		mend()
		n2.followStall("is sealed or starting", "run `cloakroom health` at the node that says so", func() {
			n1.followStall("it is the only node", "custodians must run `cloakroom unseal`", func() { s.giveShares(n1) })
		})

		cfg = s.joinerConfig("n3", s.token())
		cfg.Network.Advertise = freePort(t)
		s.run(cfg).followStall("it was not reached at its registered address", ": check its cluster.listen and cluster.advertise", func() {
			forward(t, cfg.Network.Advertise, cfg.Network.Listen)
		})
	})
}

// forward passes the connections of one address on to another.
func forward(t *testing.T, from, to string) {
	carrier, p := network(t), new(proxy)
	p.to.Store(&to)
	listener := must[net.Listener](t)(carrier.Listen(from))
	t.Cleanup(func() { listener.Close() })
	go func() { // ends with the listener
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go p.forward(carrier, conn)
		}
	}()
}

// stalledDisk is full, or finishes no write to the folder's lock, while the test says so.
type stalledDisk struct {
	disk.FS
	full, frozen atomic.Bool
}

func (d *stalledDisk) Free(dir string) (uint64, error) {
	if d.full.Load() {
		return 0, nil
	}
	return d.FS.Free(dir)
}

func (d *stalledDisk) Edit(name string) (disk.File, error) {
	for d.frozen.Load() {
		<-time.After(time.Second)
	}
	return d.FS.Edit(name)
}

func TestNodesNameWhatTheyWaitForAfterAPowerCut(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, fs := newCluster(t, options{nodes: 3, disk: "continuous"}), &stalledDisk{FS: unsyncedFS{disk.OS()}}
		s.kill("n1", "n2", "n3")
		n1, n2 := s.start("n1", func(cfg *node.Config) { cfg.FS = fs }), s.start("n2")
		n1.waitProblem("n3 at ", "it needs an unseal only if all other nodes are stopped or sealed")
		s.start("n3")
		n1.waitProblem("no other node has the keys: custodians must run")
		n2.waitProblem("no other node has the keys: custodians must run")
		s.kill("n2", "n3")

		s.giveShares(n1).waitProblem("it waits for a majority of the directory to register it, but n2 at ", "cloakroom recover")
		n2, mend := withBrokenDials(t, noSuchHost, func() *testNode { return s.start("n2") })
		n3, _ := withBrokenDials(t, noSuchHost, func() *testNode { return s.start("n3") })
		n1.waitProblem("is sealed, and it cannot look up n")
		fs.frozen.Store(true)
		n1.waitProblem("its disk finishes no write")
		fs.frozen.Store(false)
		fs.full.Store(true)
		n1.followStall("its disk is full", "make room in the node.data of ", func() { fs.full.Store(false); mend() })
		n2.waitReady()
		n3.waitProblem("it cannot look up ")
	})
}

func TestANodeNamesTheFailingShareCommandOfAnother(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, mended := newCluster(t, options{nodes: 2, disk: "continuous"}), filepath.Join(t.TempDir(), "mended")
		s.kill("n1", "n2")
		n1 := s.start("n1", func(cfg *node.Config) {
			cfg.ShareCommands = []string{"echo " + string(s.share(0)), script(t, "test -e "+mended+" && echo "+string(s.share(1)))}
		})
		s.start("n2").followStall("share command 2: it failed", "repair the share command", func() {
			s.must(os.WriteFile(mended, nil, 0o600))
		}, n1)
	})
}
