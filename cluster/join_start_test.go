package cluster

import (
	"sync"
	"testing"
	"time"

	"cloakroom/cluster/directory"
)

// A node started from a copy of a running node's folder is refused, whatever its boot number, and does not disturb the original.
func TestANodeStartedFromACopyOfARunningNodesFolderIsRefused(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		f := newCrashDisks(t)
		h := newTestCluster(t, 3, 1, f.directoryOnly)
		f.settle(h)
		h.kill("n2")
		copied := f.copyDisk("n2")
		n2 := h.start("n2")
		h.awaitTolerance(1)
		self := n2.groups.Dir.Member().Self
		other := newCrashDisks(t)
		copied.boot += 5
		other.putBack("n2", copied)
		other.certs = f.certs
		change := h.change
		h.change, h.patience = other.directoryOnly, 4*time.Second
		n, err := h.open("n2")
		h.change = change
		if err == nil {
			n.Close()
			n.memory.Close()
			t.Fatal("a copy came in beside the node")
		}
		if info, _ := n2.Directory().Node("n2"); info.Incarnation != n2.Incarnation() || n2.groups.Dir.Member().Self != self {
			t.Errorf("the copy took the place: %+v", info)
		}
		n2.addDomain(t, "research")
	})
}

// After a restart, the directory's first leader is deposed while it registers itself, because its disk stalls. The next leader does
// not know that incarnation, so the node must send a join request like the others.
func TestALeaderThatIsDeposedWhileItRegistersItselfSendsAJoinRequest(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		f := newFolders(t)
		var mu sync.Mutex
		stored, again, stalled := map[string]int{}, false, ""
		h := newTestCluster(t, 3, 1, func(name string, cfg *nodeConfig) {
			f.change(name, cfg)
			cfg.rewire = slowStores(func(group string) {
				if group != directory.DirectoryGroup.String() {
					return
				}
				mu.Lock()
				stored[name]++
				stall := again && stalled == "" && stored[name] == 2 // a leader's first entry is raft's own no-op
				if stall {
					stalled = name
				}
				mu.Unlock()
				if stall {
					<-time.After(5 * time.Second)
				}
			})
		})
		f.settle(h)
		for _, name := range h.names() {
			h.kill(name)
		}
		mu.Lock()
		clear(stored)
		again = true
		mu.Unlock()
		h.startAll("n1", "n2", "n3")
		h.awaitTolerance(1)
		if stalled == "" {
			t.Error("nobody was held up")
		}
	})
}
