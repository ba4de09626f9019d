package node_test

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"cloakroom/cluster/disk"
	"cloakroom/node"
	"cloakroom/node/internal/membership"
)

// laggingCluster has three nodes. The one called behind, which a newcomer asks first, can apply each change late.
type laggingCluster struct {
	*testCluster
	slow *slowMachine
}

func newLaggingCluster(t *testing.T, o options) *laggingCluster {
	o.nodes = 2
	o.disk = "continuous"
	first := freePort(t) // a newcomer asks in the order of the addresses
	s := &laggingCluster{newCluster(t, o), &slowMachine{FS: disk.OS()}}
	h := s.join("behind", listening(first), func(cfg *node.Config) { cfg.FS = slowDirectoryLog{unsyncedFS{disk.OS()}, s.slow} })
	if o.custodians {
		s.admit(h)
	}
	h.waitReady()
	s.waitSettled()
	return s
}

// slowDirectoryLog delays only the log of the directory. Other files are written under a mutex, and a goroutine that
// waits for a mutex stops the fake clock.
type slowDirectoryLog struct {
	disk.FS
	slow *slowMachine
}

func (fs slowDirectoryLog) of(name string) disk.FS {
	if strings.Contains(name, "/directory/") {
		return fs.slow
	}
	return fs.FS
}

func (fs slowDirectoryLog) Create(name string) (disk.File, error) { return fs.of(name).Create(name) }
func (fs slowDirectoryLog) Edit(name string) (disk.File, error)   { return fs.of(name).Edit(name) }

// lag makes each write to the slow node's log of the directory take that long.
func (s *laggingCluster) lag(fsync time.Duration) {
	if s.nodes["behind"].node.LeadsDirectory() {
		s.t.Fatal("the slow node leads the directory, so it cannot lag")
	}
	s.slow.fsync.Store(int64(fsync))
	s.t.Cleanup(func() { s.slow.fsync.Store(0) })
}

// tokenAt returns a new join token that names only those nodes.
func (s *testCluster) tokenAt(names ...string) []byte {
	token := must[*membership.JoinToken](s.t)(membership.ParseJoinToken(s.token()))
	token.Addresses = nil
	for _, name := range names {
		token.Addresses = append(token.Addresses, s.configs[name].Network.Listen)
	}
	return must[[]byte](s.t)(token.Append(nil))
}

// The slow member had not applied the registration, and its refusal was final.
func TestANodeJoinsBesideAMemberThatLags(t *testing.T) {
	if testing.Short() {
		t.Skip("four nodes on disk")
	}
	bubble(t, func(t *testing.T) {
		s := newLaggingCluster(t, options{})
		s.lag(4 * time.Second)
		s.join("n4").waitReady()
	})
}

func TestAMemberThatLagsDoesNotRefuseANewToken(t *testing.T) {
	if testing.Short() {
		t.Skip("four nodes on disk")
	}
	bubble(t, func(t *testing.T) {
		s := newLaggingCluster(t, options{})
		s.lag(4 * time.Second)
		s.run(s.joinerConfig("n4", s.tokenAt("behind"))).waitReady()
	})
}

func TestANodeIsAdmittedBesideAMemberThatLags(t *testing.T) {
	if testing.Short() {
		t.Skip("four nodes on disk")
	}
	bubble(t, func(t *testing.T) {
		s := newLaggingCluster(t, options{custodians: true})
		s.lag(4 * time.Second)
		s.admit(s.join("n4"))
	})
}

// That member kept asking for an admission, so the node never fetched its new certificate.
func TestANodeIsAdmittedWhileTheDiskOfAMemberHangs(t *testing.T) {
	if testing.Short() {
		t.Skip("four nodes on disk")
	}
	bubble(t, func(t *testing.T) {
		s := newLaggingCluster(t, options{custodians: true})
		n4 := s.join("n4")
		n4.waitStage(node.Pending)
		s.lag(70 * time.Second)
		s.admit(n4)
	})
}

func TestARemovedNodeRejoinsBesideAMemberThatLags(t *testing.T) {
	if testing.Short() {
		t.Skip("four nodes on disk")
	}
	bubble(t, func(t *testing.T) {
		s := newLaggingCluster(t, options{custodians: true})
		s.admit(s.join("n4"))
		s.kill("n4")
		s.must(s.node.RemoveDead(t.Context(), "n4"))
		s.lag(4 * time.Second)
		s.giveJoinToken("n4")
		s.admit(s.start("n4"))
	})
}

// The slow member had not applied the removal, and gave the keys. So the node never presented its token, and then exited.
func TestARemovedNodeRejoinsBeforeAMemberThatLagsKnowsOfItsRemoval(t *testing.T) {
	if testing.Short() {
		t.Skip("four nodes on disk")
	}
	bubble(t, func(t *testing.T) {
		s := newLaggingCluster(t, options{})
		s.join("n4").waitReady()
		s.waitSettled()
		s.lag(10 * time.Second)
		s.kill("n4")
		s.must(s.node.RemoveDead(t.Context(), "n4"))
		s.giveJoinToken("n4")
		s.start("n4").waitReady()
	})
}

func TestARefusalEndsAJoinAtOnceWhileAMemberIsDown(t *testing.T) {
	if testing.Short() {
		t.Skip("four nodes on disk")
	}
	bubble(t, func(t *testing.T) {
		s := newCluster(t, options{nodes: 4, disk: "continuous"})
		s.kill("n4")
		s.must(s.node.RemoveDead(t.Context(), "n4"))
		s.waitSettled()
		s.kill("n3")
		began := time.Now()
		removed := s.start("n4", func(cfg *node.Config) { cfg.JoinToken = nil })
		misconfigured := s.join("n5", withShards(8))
		for h, want := range map[*testNode]string{removed: "removed from the cluster", misconfigured: "cluster.shards is 8"} {
			if err := h.waitFailed(); !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
		if took := time.Since(began); took > 10*time.Second {
			t.Errorf("the refusals took %v", took)
		}
	})
}

// The question whether the node was removed waited for every member.
func TestAMemberThatHangsDoesNotDelayTheKeysOfANodeWithAToken(t *testing.T) {
	if testing.Short() {
		t.Skip("three nodes on disk")
	}
	bubble(t, func(t *testing.T) {
		s := newCluster(t, options{nodes: 3, disk: "continuous"})
		hung, carrier := s.nodes["n3"].node.ClusterAddr(), network(t)
		s.nodes["n2"].close()
		dial := func(ctx context.Context, addr string) (net.Conn, error) {
			if addr == hung {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			return carrier.Dial(ctx, addr)
		}
		began := time.Now()
		h, mend := withBrokenDials(t, dial, func() *testNode { return s.start("n2") })
		h.waitLog("took the keys over")
		if took := time.Since(began); took >= membership.AnswerTimeout {
			t.Errorf("it got the keys after %v", took)
		}
		mend()
		h.waitReady()
	})
}
