package node_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"cloakroom/cluster/directory"
)

var stopSeeds = flag.Int("stop-seeds", 1, "how many histories of full stops to run")

// stopHistory stops all nodes of a memory-only cluster again and again, in ways that may lose people.
type stopHistory struct {
	*memoryCluster
	rand    *rand.Rand
	records [][]byte            // every record of a stop that a node has written
	folders map[string][]string // by node, copies of its folder from earlier stops
}

func TestALoadReportsALossUnlessAllNodesHaveStoppedWithEverythingSaved(t *testing.T) {
	if testing.Short() {
		t.Skip("long: it stops and starts whole clusters")
	}
	t.Parallel()
	for seed := range uint64(*stopSeeds) {
		runBubble(t, fmt.Sprint("seed ", seed), func(t *testing.T) {
			h := &stopHistory{memoryCluster: newMemoryCluster(t, 3, 2), rand: rand.New(rand.NewPCG(seed, 0)), folders: map[string][]string{}}
			steps := []func(){
				h.orderlyStop, h.idleStop, h.interruptedStart, h.unsavedStop,
				h.killAfterAStop, h.killWithOldRecords, h.olderBackup, h.otherLineage,
			}
			for _, i := range h.rand.Perm(len(steps)) {
				steps[i]()
			}
			h.oldFolder()
		})
	}
}

func (h *stopHistory) shuffled() []string {
	names := slices.Sorted(maps.Keys(h.nodes))
	h.rand.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	return names
}

func (h *stopHistory) write() { h.add(h.nodes[h.shuffled()[0]], 1+h.rand.IntN(3)) }

func (h *stopHistory) recordOf(name string) string {
	return filepath.Join(h.configs[name].Folder, "stopped")
}

// closeNode ends a node in order, without waiting for a backup, and keeps a copy of its record.
func (h *stopHistory) closeNode(name string) {
	h.nodes[name].node.Leave(0)
	h.nodes[name].close()
	delete(h.nodes, name)
	h.records = append(h.records, must[[]byte](h.t)(os.ReadFile(h.recordOf(name))))
}

func (h *stopHistory) closeAll() {
	for _, name := range h.shuffled() {
		h.closeNode(name)
	}
}

// orderlyStop follows the manual.
func (h *stopHistory) orderlyStop() {
	h.t.Log("an orderly stop")
	stopJob := h.disk.runJob(h.t, h.testNode)
	h.write()
	h.mustStop("n3", "n2")
	stopJob()
	h.mustStop("n1")
	for name, cfg := range h.configs {
		copied := h.t.TempDir()
		h.must(os.CopyFS(copied, os.DirFS(cfg.Folder)))
		h.folders[name] = append(h.folders[name], copied)
	}
	h.startAndJudge(true)
}

// idleStop saves no backup of the loaded shards, and one of their replicas is younger than the others.
func (h *stopHistory) idleStop() {
	h.t.Log("two stops without a write")
	h.save()
	h.pause(5 * time.Second)
	h.restart(h.nodes["n3"]).waitReady()
	h.settle()
	for range 2 {
		h.closeAll()
		h.startAndJudge(true)
	}
}

// interruptedStart stops two nodes again while they wait for the third.
func (h *stopHistory) interruptedStart() {
	h.t.Log("an interrupted start")
	h.write()
	h.save()
	h.closeAll()
	h.start("n2")
	h.unseal(h.start("n1"))
	h.pause(10 * time.Second)
	h.closeAll()
	h.startAndJudge(true)
}

// unsavedStop writes after the last backup, perhaps after one node has stopped.
func (h *stopHistory) unsavedStop() {
	h.t.Log("a stop with unsaved writes")
	h.save()
	if h.rand.IntN(2) == 0 {
		h.closeNode(h.shuffled()[0])
		h.pause(5 * time.Second)
	}
	h.write()
	h.closeAll()
	h.startAndJudge(false)
}

// killAfterAStop leaves one record, which is right that the backup had everything.
func (h *stopHistory) killAfterAStop() {
	h.t.Log("a kill after one node has stopped")
	h.save()
	h.closeNode(h.shuffled()[0])
	h.pause(5 * time.Second)
	h.write()
	h.kill(h.shuffled()...)
	h.startAndJudge(false)
}

// killWithOldRecords gives the killed nodes the records of earlier stops, also those of other nodes.
func (h *stopHistory) killWithOldRecords() {
	h.t.Log("a kill, and old records")
	h.save()
	h.closeAll()
	h.startAndJudge(true)
	h.write()
	names := h.shuffled()
	h.kill(names...)
	for i, name := range names {
		h.must(os.WriteFile(h.recordOf(name), h.records[len(h.records)-1-i], 0o600))
	}
	h.startAndJudge(false)
}

// olderBackup loses the backup that had everything.
func (h *stopHistory) olderBackup() {
	h.t.Log("an orderly stop, and an older backup")
	h.save()
	h.write()
	takeBackup(h.t, h.node, full) // to another place
	h.closeAll()
	h.startAndJudge(false)
}

// otherLineage makes a record look as it does after a recovery of the directory from a copy.
func (h *stopHistory) otherLineage() {
	h.t.Log("a record of another lineage")
	h.save()
	name := h.shuffled()[0]
	h.closeAll()
	line, _, _ := bytes.Cut(must[[]byte](h.t)(os.ReadFile(h.recordOf(name))), []byte("\n"))
	lineage := must[[]byte](h.t)(json.Marshal(directory.ID{1}))
	line = bytes.Replace(line, []byte(`"replicas"`), fmt.Appendf(nil, `"lineage":%s,"replicas"`, lineage), 1)
	h.must(os.WriteFile(h.recordOf(name), fmt.Appendf(line, "\n%08x\n", crc32.ChecksumIEEE(line)), 0o600))
	h.startAll()
	if len(h.node.Losses()) == 0 {
		h.t.Fatal("the record has counted")
	}
	retryCommand(h.t, h.acceptLoss)
}

// oldFolder replaces the folder of one killed node by a copy from an orderly stop. The others refuse it, and go on without it.
func (h *stopHistory) oldFolder() {
	h.t.Log("a kill, and an old folder")
	h.write()
	h.kill("n3")
	h.closeAll()
	folder := h.configs["n3"].Folder
	h.must(os.RemoveAll(folder))
	h.must(os.CopyFS(folder, os.DirFS(h.folders["n3"][h.rand.IntN(len(h.folders["n3"]))])))
	h.start("n2")
	h.start("n3")
	h.unseal(h.start("n1"))
	wantError(h.t, h.nodes["n3"].waitFailed(), "it is a copy")
	h.kill("n3")
	h.removeDead("n3")
	awaitSlowly(h.t, "each shard has a loss", func() bool {
		return !slices.ContainsFunc(h.node.DirectoryView().Shards, func(s directory.ShardInfo) bool { return s.Loss == nil })
	})
}

// startAll starts the nodes in any order, and waits until they have loaded the shards.
func (h *stopHistory) startAll() {
	h.t.Helper()
	restarts := h.node.DirectoryView().Restarts()
	for _, i := range h.rand.Perm(3) {
		h.start(fmt.Sprint("n", i+1))
		h.pause(time.Duration(h.rand.IntN(3)) * time.Second)
	}
	h.unseal(h.nodes["n1"])
	h.waitAllReady()
	shards := uint64(len(h.node.DirectoryView().Shards))
	await(h.t, "the shards are loaded", func() bool { return h.node.DirectoryView().Restarts() >= restarts+shards })
	h.settle()
	for name := range h.nodes {
		if _, err := os.Stat(h.recordOf(name)); !errors.Is(err, fs.ErrNotExist) {
			h.t.Fatalf("%s serves, and still has the record of its last stop: %v", name, err)
		}
	}
}

// startAndJudge starts the nodes. A shard that lacks a person must have a loss. If nothing was unsaved, none may.
func (h *stopHistory) startAndJudge(allSaved bool) {
	h.t.Helper()
	h.startAll()
	view := h.node.DirectoryView()
	hasLoss := len(h.node.Losses()) > 0
	if allSaved && hasLoss {
		h.t.Fatalf("got the losses %+v, want none", h.node.Losses())
	}
	if hasLoss {
		retryCommand(h.t, h.acceptLoss)
	}
	answer := h.call("POST", "/v1/resolve", resolveBody(`"display_name"`, h.people...))
	answer.want(h.t, 200, "")
	var resolved struct{ Subjects map[string]any }
	h.must(json.Unmarshal([]byte(answer.body), &resolved))
	missing := 0
	h.people = slices.DeleteFunc(h.people, func(id string) bool {
		if resolved.Subjects[id] != nil {
			return false
		}
		missing++
		if shard := h.node.ShardOf(id); view.Shards[shard].Loss == nil {
			h.t.Fatalf("shard %d lacks a person, and reports no loss", shard)
		}
		return true
	})
	if !allSaved && missing == 0 {
		h.t.Fatal("the step has lost nobody, and so tests nothing")
	}
}

// settle waits until each shard has three voters and no other replica.
func (h *stopHistory) settle() {
	h.waitSettled()
	h.pause(2 * time.Second)
}
