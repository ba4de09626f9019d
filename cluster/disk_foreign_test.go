package cluster

import (
	"errors"
	"strings"
	"testing"

	"cloakroom/cluster/disk/disktest"
)

// replicaFiles returns the files of the shard's replica on a disk, by their names within
// its folder.
func replicaFiles(fsys *disktest.FS, id string) map[string][]byte {
	files := map[string][]byte{}
	for _, name := range fsys.Files() {
		if within, ok := strings.CutPrefix(name, "/shards/"+id+"/"); ok {
			files[within] = fsys.Peek(name)
		}
	}
	return files
}

// putFolder puts files into the folder of a replica, in the place of all that is there.
func putFolder(t *testing.T, fsys *disktest.FS, id string, files map[string][]byte) {
	t.Helper()
	dir := "/shards/" + id
	err := errors.Join(fsys.RemoveAll(dir), fsys.MkdirAll(dir))
	for name, data := range files {
		f, trouble := fsys.Create(dir + "/" + name)
		if trouble != nil {
			t.Fatal(trouble)
		}
		_, trouble = f.Write(data)
		err = errors.Join(err, trouble, f.Sync(), f.Close())
	}
	if err = errors.Join(err, fsys.SyncDir(dir), fsys.SyncDir("/shards")); err != nil {
		t.Fatal(err)
	}
}

// A node's disk holds the folder of another node's replica, or of one of its own earlier replicas. If the folder has its own name,
// the node deletes it and its real replica continues from disk. If it replaces the real replica's folder, the node detects that and
// rebuilds the replica from the other nodes.
func TestAFolderOfAnotherReplicaIsNotUsed(t *testing.T) {
	for name, instead := range map[string]bool{"beside the right one": false, "in its place": true} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c := newCrashDisks(t)
				h := newTestCluster(t, 3, 1, c.change)
				c.settle(h)
				if err := h.node("n1").depositWithRetry(t.Context(), 0, 1, "kept"); err != nil {
					t.Fatal(err)
				}
				own, others := h.node("n3").identities()[1], h.node("n2").identities()[1]
				h.kill("n3")
				foreign := replicaFiles(c.disks["n2"].Clone(), others)
				if len(foreign) < 4 {
					t.Fatalf("the other's folder has %d files", len(foreign))
				}
				if instead {
					putFolder(t, c.disks["n3"], own, foreign)
				} else {
					putFolder(t, c.disks["n3"], others, foreign)
				}
				n3 := h.start("n3")
				h.awaitTolerance(1)
				if now := n3.identities()[1]; now == others || (now == own) == instead {
					t.Errorf("it has the replica %s, had %s, and the folder is of %s", now, own, others)
				}
				h.wants("n3", map[uint64]string{1: "kept"})
				h.await("the other's folder is gone", func() (bool, string) {
					left := replicaFiles(c.disks["n3"].Clone(), others)
					return len(left) == 0, "files are left"
				})
			})
		})
	}
}
