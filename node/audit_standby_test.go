package node_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cloakroom/cluster/disk"
	"cloakroom/internal/sysapi"
	"cloakroom/node"
	"cloakroom/node/audit"
)

// headTime is enough for every node to send its log and report a head.
const headTime = 14 * time.Second

// fillableDisk reports the free space that a test has set.
type fillableDisk struct {
	disk.FS
	free *atomic.Uint64
}

func (d fillableDisk) Free(string) (uint64, error) { return d.free.Load(), nil }

// standbyCluster has three nodes whose audit logs are in dir/NAME.
type standbyCluster struct {
	*testCluster
	dir    string
	free   atomic.Uint64
	config func(*node.Config)
}

func newStandbyCluster(t *testing.T, change func(*node.Config)) *standbyCluster {
	if testing.Short() {
		t.Skip("three nodes on disk")
	}
	c := &standbyCluster{dir: t.TempDir()}
	c.free.Store(1 << 40)
	c.config = func(cfg *node.Config) {
		cfg.AuditFile = filepath.Join(c.dir, cfg.Name, "audit.log")
		cfg.AuditMaxSize = 2000
		cfg.FS = fillableDisk{unsyncedFS{disk.OS()}, &c.free}
		*cfg = with(*cfg, change)
	}
	c.testCluster = newCluster(t, options{nodes: 3, disk: "continuous", config: c.config})
	return c
}

// read has a node read a new person, and returns the id.
func (c *standbyCluster) read(name string) string {
	id := c.deposit(ada).ID
	c.nodes[name].resolveLatest([]string{id}, `["display_name"]`)
	return id
}

func (c *standbyCluster) loseDisk(name string) {
	c.kill(name)
	c.must(os.RemoveAll(filepath.Join(c.dir, name)))
}

func (c *standbyCluster) removeDead(name string) {
	await(c.t, name+" is removed", func() bool { return c.node.RemoveDead(c.t.Context(), name) == nil })
	delete(c.nodes, name)
}

func (c *standbyCluster) drainAndRemove(name string) {
	c.must(c.node.Operators().Drain(c.t.Context(), "dev", name, false, false))
	awaitSlowly(c.t, name+" is removed", func() bool {
		return c.node.Operators().Remove(c.t.Context(), "dev", name, false) == nil
	})
	<-c.nodes[name].node.Gone()
	c.nodes[name].close()
	delete(c.nodes, name)
	c.must(os.RemoveAll(filepath.Join(c.dir, name)))
}

func (c *standbyCluster) add(name string) {
	c.join(name, c.config).waitReady()
	c.waitSettled()
}

// standbys returns the nodes of which a node holds a standby copy.
func (c *standbyCluster) standbys(holder string) (origins []string) {
	pattern := filepath.Join(c.dir, holder, audit.StandbyFolder, "*", "*")
	for _, path := range must[[]string](c.t)(filepath.Glob(pattern)) {
		origins = append(origins, filepath.Base(path))
	}
	return origins
}

// textOf returns the content of a log's files, oldest first.
func (c *standbyCluster) textOf(files audit.FileSet) (text []byte) {
	for _, handle := range must[[]string](c.t)(files.Files(c.t.Context())) {
		text = append(text, must[[]byte](c.t)(files.Piece(c.t.Context(), handle, 0, 1<<30))...)
	}
	return text
}

func (c *standbyCluster) wantEqualCopy(origin, holder string) {
	c.t.Helper()
	copied := filepath.Join(c.dir, holder, audit.StandbyFolder, "audit.log.d", origin, "_own")
	got := c.textOf(audit.FileSet{Dir: copied})
	want := c.textOf(audit.FileSet{Dir: filepath.Join(c.dir, origin), Live: "audit.log"})
	if len(want) == 0 || !bytes.Equal(got, want) {
		c.t.Errorf("the copy of %s has %d bytes, and differs from its %d", origin, len(got), len(want))
	}
}

func (c *standbyCluster) wantRead(id string) sysapi.Readers {
	c.t.Helper()
	got := c.node.Trail().Readers(c.t.Context(), idOf(c.t, id), time.Time{}, time.Time{})
	if len(got.Reads) != 1 {
		c.t.Fatalf("got %+v, want one read", got)
	}
	return got
}

// wantEveryHeadOnce checks the logs that a backup would get, as `audit verify` does.
func (c *standbyCluster) wantEveryHeadOnce() {
	c.t.Helper()
	trail := c.node.Trail()
	heads := trail.Heads()
	files := trail.Files(c.t.Context()).Files
	seen := map[string]bool{}
	for _, f := range files {
		if seen[f.ID()] {
			c.t.Fatalf("%+v is listed twice", f)
		}
		seen[f.ID()] = true
	}
	for _, head := range heads.Heads {
		want := must[audit.Expected](c.t)(audit.Expect(head.Node, heads))
		check := want.NewCheck()
		var last sysapi.AuditFile
		for _, f := range files {
			own := f.Removed == "" && f.Node == head.Node
			if !own && f.Removed != head.Node {
				continue
			}
			if f.Node != last.Node || f.Removed != last.Removed {
				check.Folder(!own)
			}
			last = f
			c.must(check.Read(bytes.NewReader(must[[]byte](c.t)(trail.ReadFile(c.t.Context(), &f, 0)))))
		}
		if r := check.Compare(want); len(r.Faults)+len(r.Absent) > 0 {
			c.t.Fatalf("the log of %s fails the check: %+v", head.Node, r)
		}
	}
}

func TestReadsSurviveLostDisksDrainsAndReplacements(t *testing.T) {
	for seed := range uint64(2) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			bubble(t, func(t *testing.T) { loseAndReplaceNodes(newStandbyCluster(t, nil), rand.New(rand.NewPCG(seed, 0))) })
		})
	}
}

func loseAndReplaceNodes(c *standbyCluster, random *rand.Rand) {
	others := []string{"n2", "n3"}
	var ids []string
	for step := range 4 {
		for _, name := range others {
			ids = append(ids, c.read(name))
		}
		<-time.After(2 * headTime) // a step, and one in which a promoted log is sent on
		at := random.IntN(len(others))
		leaving := others[at]
		if random.IntN(2) == 0 {
			others[at] = fmt.Sprint("n", step+4)
		}
		if random.IntN(3) == 0 {
			c.t.Logf("drain %s, add %s", leaving, others[at])
			c.add("spare")
			c.drainAndRemove(leaving)
			c.add(others[at])
			c.drainAndRemove("spare")
		} else {
			c.t.Logf("lose %s, add %s", leaving, others[at])
			c.loseDisk(leaving)
			c.removeDead(leaving)
			c.add(others[at])
		}
		for _, id := range ids {
			c.wantRead(id)
		}
		c.wantEveryHeadOnce()
		for name := range c.nodes {
			if held := c.standbys(name); len(held) > 1 {
				c.t.Fatalf("%s holds %v", name, held)
			}
		}
	}
}

func TestAQueryReadsTheCopyOfALostNodeAndNamesItsLastSeconds(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newStandbyCluster(t, nil)
		id := c.read("n3")
		<-time.After(headTime)
		c.loseDisk("n3")
		<-time.After(3 * headTime) // n2 has lost its holder, and must not take the place of n3's copy
		if gaps := quoted(c.wantRead(id).Gaps); !strings.Contains(gaps, "did not answer") {
			t.Errorf("before the removal, the gaps are %s", gaps)
		}
		c.removeDead("n3")
		if gaps := c.wantRead(id).Gaps; len(gaps) != 1 || !strings.Contains(gaps[0].Detail, "any entries between") {
			t.Errorf("after the removal, the gaps are %v", gaps)
		}
		c.wantEveryHeadOnce()
	})
}

func TestTheCopyOfADownNodeStaysWhenAnotherNodeJoins(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newStandbyCluster(t, nil)
		id := c.read("n3")
		<-time.After(headTime)
		c.loseDisk("n3")
		c.join("n4", c.config).waitReady() // it comes before n1 in the ring
		c.read("n4")
		<-time.After(headTime)
		c.wantRead(id)
	})
}

func TestTheStandbyCopyFollowsItsOriginalAndGivesWayOnAFullDisk(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newStandbyCluster(t, func(cfg *node.Config) { cfg.AuditKeep = 2 })
		for _, reads := range []int{1, 8, 40} { // the last trims all that the copy has
			for range reads {
				c.read("n2")
			}
			<-time.After(headTime)
			c.wantEqualCopy("n2", "n3")
		}
		if _, err := os.Stat(filepath.Join(c.dir, "n3", "audit-removed")); err == nil {
			t.Error("a trimmed copy is kept for good")
		}

		c.free.Store(1000 << 20)
		<-time.After(headTime)
		if held := c.standbys("n3"); len(held) > 0 {
			t.Errorf("a nearly full disk holds %v", held)
		}
		c.nodes["n2"].waitLog("no other node has the newest audit entries")
		c.free.Store(1 << 40)
		<-time.After(headTime)
		c.wantEqualCopy("n2", "n3")
	})
}

func TestTheStandbyCopyDropsEntriesThatAPowerCutHasTaken(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newStandbyCluster(t, func(cfg *node.Config) { cfg.AuditMaxSize = 0 })
		path := filepath.Join(c.dir, "n2", "audit.log")
		c.read("n2")
		synced := must[[]byte](t)(os.ReadFile(path))
		c.read("n2")
		<-time.After(headTime)
		c.kill("n2")
		c.must(os.WriteFile(path, synced, 0o600))
		c.start("n2").waitReady()
		c.read("n2")
		c.read("n2")
		<-time.After(headTime)
		c.wantEqualCopy("n2", "n3")
	})
}

func TestTheCopyStaysIfANodeStartsWithoutItsAuditFiles(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newStandbyCluster(t, nil)
		id := c.read("n2")
		<-time.After(headTime)
		c.loseDisk("n2")
		c.start("n2").waitReady()
		c.read("n2")
		<-time.After(headTime)
		c.wantRead(id)
		c.wantEveryHeadOnce()
		c.wantEqualCopy("n2", "n3")
	})
}

func TestArchivingAllCopiedFilesWhileTheHolderIsDownIsNoLoss(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newStandbyCluster(t, nil)
		c.read("n2")
		<-time.After(headTime)
		c.kill("n3")
		for range 10 {
			c.read("n2")
		}
		for _, rotated := range must[[]string](t)(filepath.Glob(filepath.Join(c.dir, "n2", "audit.log.*"))) {
			c.must(os.Remove(rotated))
		}
		c.start("n3").waitReady()
		id := c.read("n2")
		<-time.After(headTime)
		if gaps := quoted(c.wantRead(id).Gaps); strings.Contains(gaps, "any entries between") {
			t.Errorf("the gaps are %s", gaps)
		}
		c.wantEqualCopy("n2", "n3")
	})
}

func TestTheRingPassesOverANodeWithoutAnAuditFile(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newStandbyCluster(t, func(cfg *node.Config) {
			if cfg.Name == "n3" {
				cfg.AuditFile = ""
				cfg.AuditMaxSize = 0
			}
		})
		c.read("n2")
		<-time.After(headTime)
		if held := c.standbys("n1"); !slices.Equal(held, []string{"n2"}) {
			t.Errorf("n1 holds %v", held)
		}
	})
}

func TestTheCopyStandsInForTheDeletedLogOfARunningNode(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newStandbyCluster(t, func(cfg *node.Config) { cfg.AuditMaxSize = 0 })
		ids := []string{c.read("n3"), c.read("n3")}
		for range 2 {
			<-time.After(headTime)
			c.must(os.Remove(filepath.Join(c.dir, "n3", "audit.log")))
			<-time.After(headTime)
			if got := c.wantRead(ids[0]); !got.Complete {
				t.Errorf("before the next entry, the gaps are %v", got.Gaps)
			}
			ids = append(ids, c.read("n3"))
			c.nodes["n3"].resolveLatest(ids[:1], `["display_name"]`)
			<-time.After(headTime)
			for _, id := range ids {
				if got := c.wantRead(id); !got.Complete {
					t.Errorf("the gaps are %v", got.Gaps)
				}
			}
			c.wantEveryHeadOnce()
		}

		// A copy that lacks its last entry stands in for nothing.
		for _, path := range must[[]string](t)(filepath.Glob(filepath.Join(c.dir, "n1", "audit-removed", "n3", "*"))) {
			lines := slices.Collect(bytes.Lines(must[[]byte](t)(os.ReadFile(path))))
			c.must(os.WriteFile(path, slices.Concat(lines[:len(lines)-1]...), 0o600))
		}
		if gaps := quoted(c.wantRead(ids[0]).Gaps); strings.Count(gaps, "are missing") != 2 {
			t.Errorf("with a short copy, the gaps are %s", gaps)
		}
	})
}
