package cluster

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/disk"
)

// limitedFS is a file system whose free space the test sets.
type limitedFS struct {
	disk.FS
	free atomic.Uint64
}

func (n *limitedFS) Free(string) (uint64, error) { return n.free.Load(), nil }

// newLimitedCluster is a cluster whose nodes share such a file system, with room at first.
func newLimitedCluster(t *testing.T, nodes, shards int) (*testCluster, *limitedFS) {
	t.Helper()
	f, fsys := newFolders(t), &limitedFS{FS: disk.OS()}
	fsys.free.Store(1 << 40)
	h := newTestCluster(t, nodes, shards, func(name string, cfg *nodeConfig) {
		f.change(name, cfg)
		cfg.Disk.FS = fsys
		cfg.rewire = nil // enables the balancing of leaders
	})
	f.settle(h)
	return h, fsys
}

// On a nearly full disk the directory accepts only urgent commands.
func TestOnANearlyFullDiskTheDirectoryAcceptsOnlyUrgentCommands(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h, fsys := newLimitedCluster(t, 1, 2)
		n1 := h.node("n1")
		n1.addDomain(t, "before")
		fsys.free.Store(100 << 20)
		h.await("the disk is full", func() (bool, string) {
			return n1.groups.Dir.Member().Replica.Full(), "it has room"
		})
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		_, err := n1.ProposeDirectory(ctx, &directory.Command{PutDomain: &directory.PutDomain{Name: "during"}})
		if !errors.Is(err, cloakroom.ErrUnavailable) || ctx.Err() != nil || !strings.Contains(err.Error(), "n1 leads the directory, and its folder has 100 MiB left") {
			t.Errorf("a change: got %v, want unavailable immediately, and whose disk it is", err)
		}
		if err := n1.RecordErasure(ctx, directory.Erasure{Subject: cloakroom.RecordToken{1}, Shard: 1, Generation: 1, Index: 7}); err != nil {
			t.Errorf("an erasure: %v", err)
		}
		if err := n1.Order(ctx, &directory.Command{NoteExpiry: &directory.NoteExpiry{Slots: []cloakroom.Slot{7}}}); err != nil {
			t.Errorf("the sweep must note a slot before it wipes: %v", err)
		}
		if _, err := n1.NextSealingNumber(ctx); err != nil {
			t.Errorf("a node that comes back needs a subkey number: %v", err)
		}
		if err := n1.deposit(ctx, 0, 1, "in memory"); err != nil {
			t.Errorf("a deposit: %v", err)
		}
		fsys.free.Store(1 << 40)
		h.await("the disk has room", func() (bool, string) {
			return !n1.groups.Dir.Member().Replica.Full(), "it is full"
		})
		n1.addDomain(t, "after")
		if n1.hasDomain("during") {
			t.Error("what was refused was done")
		}
	})
}

// A change requested on another node is also refused immediately, and the error names the node with the full disk. The request used
// to look for another leader until it timed out.
func TestAFollowersErrorNamesTheDirectoryLeaderWhoseDiskIsFull(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h, fsys := newLimitedCluster(t, 3, 1)
		fsys.free.Store(100 << 20)
		var leads, other string
		for _, name := range []string{"n1", "n2", "n3"} {
			h.await("its disk is full", func() (bool, string) { return h.node(name).groups.Dir.Member().Replica.Full(), name + " has room" })
		}
		advance(2500 * time.Millisecond) // the leaders are balanced by then
		for _, name := range h.names() {
			if m, _ := h.node(name).groups.Dir.Lead(); m != nil {
				leads = name
			} else {
				other = name
			}
		}
		began := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		_, err := h.node(other).ProposeDirectory(ctx, &directory.Command{PutDomain: &directory.PutDomain{Name: "during"}})
		if !errors.Is(err, cloakroom.ErrUnavailable) || !strings.Contains(err.Error(), leads+" leads the directory, and its folder has 100 MiB left") || time.Since(began) > time.Second {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
		states := h.node(other).States(t.Context())
		if len(states) != 3 || states[leads].FreeDisk != 100<<20 || states[leads].Level != directory.Level {
			t.Errorf("the nodes say %+v", states)
		}
	})
}
