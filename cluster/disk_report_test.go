package cluster

import (
	"errors"
	"strings"
	"testing"
	"time"
)

// putPartBack restores a single folder of a disk from a copy.
func (c *crashDisks) putPartBack(t *testing.T, name, folder string, old *diskCopy) {
	now := c.disks[name]
	for _, file := range now.Files() {
		if strings.HasPrefix(file, folder) {
			now.Drop(file)
		}
	}
	for _, file := range old.disk.Files() {
		if !strings.HasPrefix(file, folder) {
			continue
		}
		f, err := now.Create(file)
		if err != nil {
			t.Fatal(err)
		}
		_, err = f.Write(old.disk.Peek(file))
		if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
			t.Fatal(err)
		}
	}
}

// witnessTime is one second, plus the time for a node's report to reach the directory.
const witnessTime = 1200 * time.Millisecond

// A disk that was restored from a copy has lost votes and writes. No replica continues from such a log, whether or not the node was
// restarted between the copy and the restore.
func TestAnOlderDiskIsNotUsed(t *testing.T) {
	for name, test := range map[string]struct{ restarted, decided, shardsAlone bool }{
		"of the start before":              {restarted: true},
		"of a second ago":                  {},
		"of a second before a decision":    {decided: true},
		"the shards of the start before":   {restarted: true, shardsAlone: true},
		"the shards alone of a second ago": {shardsAlone: true},
	} {
		t.Run(name, func(t *testing.T) {
			if testing.Short() && name != "of a second ago" {
				t.Skip("long: one case is enough for the quick tests")
			}
			inBubble(t, func(t *testing.T) {
				c := newCrashDisks(t)
				h := newTestCluster(t, 3, 1, c.change)
				c.settle(h)
				<-time.After(3 * time.Second) // fake time: the nodes' counters now cover the founding
				old := c.copyOf(h.node("n2"))
				if test.restarted {
					h.kill("n2")
					h.start("n2")
					h.awaitTolerance(1)
				}
				if test.decided {
					h.node("n1").addDomain(t, "research")
					old.boot += 100 // as if it had been restarted many times while cut off
				}
				if err := h.node("n1").depositWithRetry(t.Context(), 0, 1, "after the copy"); err != nil {
					t.Fatal(err)
				}
				<-time.After(witnessTime)
				h.kill("n2")
				if test.shardsAlone {
					c.putPartBack(t, "n2", "/shards/", old)
				} else {
					c.putBack("n2", old)
				}
				n2 := h.start("n2")
				h.await("the copy's replica and its files are gone", func() (bool, string) {
					files := strings.Join(c.disks["n2"].Files(), " ")
					return !strings.Contains(files, old.shard.ID), files
				})
				h.awaitTolerance(1)
				if test.decided && n2.groups.Group(0).Member().Self == old.directory {
					t.Error("the directory's replica goes on from the copy")
				}
				if got, err := n2.readLinearizable(t.Context(), 0, 1); err != nil || got != "after the copy" {
					t.Errorf("reads %q, %v", got, err)
				}
			})
		})
	}
}

// If every replica's log is outdated, the logs are kept, because they are all that is left of the shard.
func TestOutdatedLogsAreKeptButNotUsedIfNoReplicaHasACurrentOne(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCrashDisks(t)
		h := newTestCluster(t, 3, 1, c.change)
		c.settle(h)
		copies := map[string]*diskCopy{}
		for _, name := range h.names() {
			copies[name] = c.copyOf(h.node(name))
		}
		if err := h.node("n1").depositWithRetry(t.Context(), 0, 1, "after the copy"); err != nil {
			t.Fatal(err)
		}
		<-time.After(witnessTime)
		for name, old := range copies {
			h.kill(name)
			c.putPartBack(t, name, "/shards/", old)
		}
		h.patience = time.Minute
		h.startAll("n1", "n2", "n3")
		for name, old := range copies {
			if m := h.node(name).groups.Group(1).Member(); m != nil && m.Self == old.shard {
				t.Errorf("%s goes on from the copy", name)
			}
			if !strings.Contains(strings.Join(c.disks[name].Files(), " "), old.shard.ID) {
				t.Errorf("%s has removed its log", name)
			}
		}
	})
}
