package cluster

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/disk/disktest"
)

// stalling gives each node of a cluster a disk that can be stalled.
func stalling(f *folders) (disks map[string]*disktest.FS, change func(string, *nodeConfig)) {
	disks = map[string]*disktest.FS{"n1": disktest.New(), "n2": disktest.New(), "n3": disktest.New()}
	return disks, func(name string, cfg *nodeConfig) {
		f.change(name, cfg)
		cfg.Disk.FS = disks[name]
	}
}

// blockSyncs blocks a disk's syncs until the returned function is called.
func blockSyncs(d *disktest.FS) (goOn func()) {
	back := make(chan struct{})
	d.Before(func(op disktest.Op) error {
		if op.Kind == disktest.Sync {
			<-back
		}
		return nil
	})
	return func() { close(back) }
}

// directoryLeader returns a node that leads the directory.
func (h *testCluster) directoryLeader() (leader string) {
	h.t.Helper()
	h.await("somebody leads the directory", func() (bool, string) {
		for _, name := range h.names() {
			if m, _ := h.node(name).groups.Dir.Lead(); m != nil {
				leader = name
			}
		}
		return leader != "", "nobody"
	})
	return leader
}

// A node with a stalled disk cannot apply the directory's log. It must still get subkey numbers, or it could accept no writes.
func TestASealingNumberNeedsNoDiskOfTheNode(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		disks, change := stalling(newFolders(t))
		h := newTestCluster(t, 3, 1, change)
		still := "n1"
		if h.directoryLeader() == still {
			still = "n2"
		}
		defer blockSyncs(disks[still])()
		ctx, cancel := context.WithTimeout(t.Context(), 60*time.Second)
		defer cancel()
		for {
			_, err := h.node(still).NextSealingNumber(ctx)
			if err == nil {
				break
			}
			if !errors.Is(err, cloakroom.ErrOutcomeUnknown) || ctx.Err() != nil { // a lead may move at any time
				t.Fatal(err)
			}
		}
	})
}

// When the disk of the directory's leader stalls, another node takes over without the operator's help, and changes continue.
func TestTheDirectoryOutlivesAStalledDisk(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		disks, change := stalling(newFolders(t))
		h := newTestCluster(t, 3, 1, change)
		still := h.directoryLeader()
		defer blockSyncs(disks[still])()
		ctx, cancel := context.WithTimeout(t.Context(), 60*time.Second)
		defer cancel()
		for _, name := range h.names() {
			for name != still {
				_, err := h.node(name).ProposeDirectory(ctx, &directory.Command{PutDomain: &directory.PutDomain{Name: "by-" + name}})
				if err == nil {
					break
				}
				if !errors.Is(err, cloakroom.ErrOutcomeUnknown) || ctx.Err() != nil {
					t.Fatalf("change at %s: %v", name, err)
				}
			}
		}
	})
}

// A node with a frozen disk applies no change of the directory, but it still reaches the leader.
func TestViewBarriersWaitForAFrozenDiskOnlyOnce(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		f := newFolders(t)
		disks, change := stalling(f)
		h := newTestCluster(t, 3, 1, change)
		f.settle(h)
		leader := h.node(h.directoryLeader())
		frozen := "n1"
		if leader == h.node(frozen) {
			frozen = "n2"
		}
		barrier := func() time.Duration {
			t.Helper()
			result, err := leader.ProposeDirectory(t.Context(), &directory.Command{NextSealing: &directory.NextSealing{}})
			if err != nil {
				t.Fatal(err)
			}
			began := time.Now()
			if err := leader.SettleView(t.Context(), result.Epoch); err != nil {
				t.Fatal(err)
			}
			return time.Since(began)
		}
		isStale := func() bool { return h.node(frozen).Stale(h.node(frozen).LeasedView(), 0) }

		thaw := sync.OnceFunc(blockSyncs(disks[frozen]))
		defer thaw()
		var waited time.Duration
		for range 5 {
			waited += barrier()
			if !isStale() {
				t.Fatal("after a barrier, the frozen node still uses its view")
			}
		}
		if lease := leader.ViewLease(); waited > lease+lease/4 {
			t.Errorf("five barriers took %v, and a lease lasts %v", waited, lease)
		}

		thaw()
		began := time.Now()
		h.await("the node has a lease again", func() (bool, string) { return !isStale(), "its view is stale" })
		if took := time.Since(began); took > 5*time.Second {
			t.Errorf("the lease came %v after the disk", took)
		}
	})
}
