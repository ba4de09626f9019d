package node_test

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"cloakroom/cluster/disk"
	"cloakroom/cluster/disk/disktest"
	"cloakroom/internal/test/history"
	"cloakroom/node"
)

// powerDisk loses its unsynced writes in a power cut.
type powerDisk struct {
	*disktest.FS
	hasty atomic.Bool // a sync of a shard's log returns at once, and makes nothing durable
}

type powerDiskFile struct {
	disk.File
	disk *powerDisk
	name string
}

func (d *powerDisk) Create(name string) (disk.File, error) {
	f, err := d.FS.Create(name)
	return powerDiskFile{f, d, name}, err
}

func (d *powerDisk) Edit(name string) (disk.File, error) {
	f, err := d.FS.Edit(name)
	return powerDiskFile{f, d, name}, err
}

func (f powerDiskFile) Sync() error {
	if f.disk.hasty.Load() && isShardFile(f.name) {
		return nil
	}
	return f.File.Sync()
}

func isShardFile(name string) bool { return strings.Contains(name, "/shards/") }

// loseAt lets no sync of a shard's file end if hold is set, and fails every operation once cut is closed.
func (d *powerDisk) loseAt(cut <-chan struct{}, hold bool) {
	d.Before(func(op disktest.Op) error {
		if hold && op.Kind == disktest.Sync && isShardFile(op.Path) {
			<-cut
		}
		select {
		case <-cut:
			return syscall.EIO
		default:
			return nil
		}
	})
}

// shardSyncs counts the syncs of shards' logs that have ended.
func (d *powerDisk) shardSyncs() (n int) {
	for _, op := range d.Ops() {
		if op.Kind == disktest.Sync && isShardFile(op.Path) && strings.Contains(op.Path, ".seg") {
			n++
		}
	}
	return n
}

// powerCluster is three nodes with one shard, on such disks.
type powerCluster struct {
	*testCluster
	disks   map[string]*powerDisk
	clients *faultCluster
	windows int // power cuts at which a follower had synced an entry, and its leader had not
}

// These are the histories of TestHistories, with a power cut of all nodes while a leader syncs entries that one follower
// has stored. The other two nodes come back first. HISTORIES runs a tenth as many.
func TestHistoriesOfPowerCutsDuringASync(t *testing.T) {
	if testing.Short() {
		t.Skip("long: each history restarts three nodes")
	}
	many, _ := strconv.Atoi(os.Getenv("HISTORIES"))
	runBubble(t, "with all rules", func(t *testing.T) {
		s := newPowerCluster(t)
		for round := range 3 + many/10 {
			if faults := s.checkHistory(false); len(faults) > 0 {
				t.Fatalf("history %d: %v", round, faults)
			}
		}
		if s.windows == 0 {
			t.Error("no follower has stored an entry before its leader")
		}
	})
	runBubble(t, "with a leader that does not wait for its sync", func(t *testing.T) {
		s := newPowerCluster(t)
		if faults := s.checkHistory(true); len(faults) == 0 {
			t.Error("the history shows no lost write")
		}
	})
}

func newPowerCluster(t *testing.T) *powerCluster {
	s := &powerCluster{disks: map[string]*powerDisk{}}
	for _, name := range []string{"n1", "n2", "n3"} {
		s.disks[name] = &powerDisk{FS: disktest.New()}
	}
	s.testCluster = newCluster(t, options{
		nodes: 3,
		disk:  "continuous",
		init:  func(cfg *node.InitConfig) { cfg.FS = s.disks[cfg.Name] },
		config: func(cfg *node.Config) {
			cfg.FS = s.disks[cfg.Name]
			cfg.AuditFile = filepath.Join(t.TempDir(), "audit.log")
		},
	})
	for name, cfg := range s.configs { // the folders above a node's are durable
		for dir := cfg.Folder; dir != "/"; dir = filepath.Dir(dir) {
			s.must(s.disks[name].SyncDir(filepath.Dir(dir)))
		}
	}
	s.clients = &faultCluster{t: t, client: httpClient(t, nil), rng: rand.New(rand.NewPCG(1, 1))}
	return s
}

// work runs the clients of w at the running nodes, for as long as meanwhile takes.
func (s *powerCluster) work(w *workload, meanwhile func()) {
	s.clients.nodes = make([]atomic.Pointer[testNode], len(s.nodes))
	for i, h := range s.list() {
		s.clients.nodes[i].Store(h)
	}
	stop := make(chan struct{})
	running := w.run(stop)
	meanwhile()
	close(stop)
	running.Wait()
}

// checkHistory records one history, and returns its faults. If hasty is set, the leader commits before its sync has ended.
func (s *powerCluster) checkHistory(hasty bool) []history.Fault {
	w := s.clients.newWorkload()
	w.timeout = 300 * time.Millisecond
	w.pause = 5 * time.Millisecond
	var leader string
	await(s.t, "the shard has a leader", func() bool {
		for name, h := range s.nodes {
			if h.node.Leads(0) {
				leader = name
			}
		}
		return leader != ""
	})
	followers := slices.DeleteFunc([]string{"n1", "n2", "n3"}, func(name string) bool { return name == leader })
	ahead, behind := followers[0], followers[1]

	cut := make(chan struct{})
	var syncs int
	s.work(w, func() {
		<-time.After(50 * time.Millisecond)
		s.disks[leader].hasty.Store(hasty)
		for name, d := range s.disks {
			d.loseAt(cut, name != ahead)
		}
		syncs = s.disks[ahead].shardSyncs()
		<-time.After(100 * time.Millisecond)
	})
	if s.disks[ahead].shardSyncs() > syncs {
		s.windows++
	}
	close(cut)
	for name, h := range s.nodes {
		h.node.Kill() // its disk has failed, so an error is expected
		delete(s.nodes, name)
		old := s.disks[name]
		s.disks[name] = &powerDisk{FS: old.Crash(len(old.Ops()), disktest.Nothing())}
		s.reconfigure(name, func(cfg *node.Config) {
			cfg.FS = s.disks[name]
			cfg.JoinToken = nil
		})
	}

	s.start(leader)
	s.unseal(s.start(behind))
	s.waitAllReady()
	s.work(w, func() { <-time.After(100 * time.Millisecond) })
	if !hasty { // otherwise its state would differ from that of the others
		s.start(ahead).waitReady()
		s.waitSettled()
		s.work(w, func() { <-time.After(50 * time.Millisecond) })
	}
	return w.Check(history.Bounds{Lease: 3 * time.Second})
}
