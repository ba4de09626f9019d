package cluster

import (
	"bytes"
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/disk"
	"cloakroom/cluster/disk/disktest"
	"cloakroom/cluster/replica"
)

// folders are what the nodes of a cluster keep on disk: their logs of the
// directory, and how often each was started.
type folders struct {
	dir string

	mu      sync.Mutex
	boots   map[string]uint64
	seen    map[string]uint64 // the latest boot that opened the log
	counted map[string]uint64 // the highest boot number that the directory may know
	port    map[string]string
	certs   map[string]tls.Certificate // the same key in every incarnation
}

// newFolders returns an empty set of node folders.
func newFolders(t testing.TB) *folders {
	return &folders{dir: t.TempDir(), boots: map[string]uint64{}, seen: map[string]uint64{}, counted: map[string]uint64{}, port: map[string]string{}, certs: map[string]tls.Certificate{}}
}

// change gives a node its folder, and raises its boot number.
func (f *folders) change(name string, cfg *nodeConfig) {
	f.mu.Lock()
	defer f.mu.Unlock()
	returning := f.boots[name] > 0 || name != "n1"
	f.boots[name] = max(f.boots[name], f.counted[name]) + 1
	cfg.Tokens = plainTokens{}
	cfg.Disk = &Disk{FS: disk.OS(), Dir: filepath.Join(f.dir, name), Shards: filepath.Join(f.dir, name+"-shards"), Boot: f.boots[name], Returning: returning,
		Seen: f.seen[name],
		Opened: func(boot uint64) error {
			f.mu.Lock()
			defer f.mu.Unlock()
			f.seen[name] = boot
			return nil
		},
		Count: func(boot uint64) error {
			f.mu.Lock()
			defer f.mu.Unlock()
			f.counted[name] = boot
			return nil
		},
		Raise: func(registered uint64) (uint64, error) {
			f.mu.Lock()
			defer f.mu.Unlock()
			f.boots[name], f.seen[name] = registered+1, registered+1
			return registered + 1, nil
		}}
	if _, there := f.certs[name]; !there {
		f.certs[name] = cfg.Network.Certificate
	}
	cfg.Network.Certificate = f.certs[name]
	if addr := f.port[name]; addr != "" {
		cfg.Network.Listen = addr
	}
	cfg.SealDirectory = seal
	cfg.OpenDirectory = unseal
}

// settle records the nodes' addresses, so that they restart on the same ones.
func (f *folders) settle(h *testCluster) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, name := range h.names() {
		f.port[name] = h.node(name).net.Addr()
	}
}

// crashDisks holds the disks on which the nodes keep their logs, including those of shards. The disks can lose unsynced writes.
type crashDisks struct {
	*folders
	disks map[string]*disktest.FS
}

func newCrashDisks(t testing.TB) *crashDisks {
	c := &crashDisks{folders: newFolders(t), disks: map[string]*disktest.FS{}}
	for i := range 7 {
		c.disks[fmt.Sprintf("n%d", i+1)] = disktest.New()
	}
	return c
}

// directoryOnly gives a node its disk, in a cluster with its shards in memory.
func (c *crashDisks) directoryOnly(name string, cfg *nodeConfig) {
	c.folders.change(name, cfg)
	cfg.Disk.FS, cfg.Disk.Dir, cfg.Disk.Shards = c.disks[name], "/directory", "/shards"
	cfg.Disk.History, cfg.Disk.Former, cfg.Disk.SegmentSize = "/history", "/former", simSegment
}

// change gives a node its disk, in a cluster that keeps all logs there.
func (c *crashDisks) change(name string, cfg *nodeConfig) {
	c.directoryOnly(name, cfg)
	cfg.Settings.RecoveryMode = directory.Continuous
	cfg.SignLog = func(sum [32]byte) [32]byte { return sha256.Sum256(append([]byte("key"), sum[:]...)) }
}

// fixedLogs is like change, but the shards' logs keep to their budget. So a few deposits cause snapshots.
func (c *crashDisks) fixedLogs(name string, cfg *nodeConfig) {
	c.change(name, cfg)
	newMachine := cfg.Machine
	cfg.Machine = func(id cloakroom.ShardID) (Machine, error) {
		m, err := newMachine(id)
		if err != nil {
			return nil, err
		}
		return sizelessMachine{m.(stateMachine)}, nil
	}
}

// sizelessMachine reports an empty state, so that its log does not grow with it.
type sizelessMachine struct{ stateMachine }

func (sizelessMachine) Size() int64 { return 0 }

// cut cuts the power of all nodes. A random draw decides which unsynced writes each disk keeps.
func (c *crashDisks) cut(h *testCluster, draw func(n int) int) {
	h.t.Helper()
	ops := map[string]int{}
	for name, fs := range c.disks {
		ops[name] = len(fs.Ops())
	}
	for _, name := range h.names() {
		h.kill(name)
	}
	for name, fs := range c.disks {
		c.disks[name] = fs.Crash(ops[name], disktest.Some(draw))
	}
}

// diskCopy is a copy of a node's disk, with the identities of the replicas on it.
type diskCopy struct {
	disk                *disktest.FS
	boot, seen, counted uint64
	directory, shard    replica.Identity
}

// copyDisk copies the disk of a node.
func (c *crashDisks) copyDisk(name string) *diskCopy {
	c.mu.Lock()
	defer c.mu.Unlock()
	fsys := c.disks[name]
	return &diskCopy{disk: fsys.Crash(len(fsys.Ops()), disktest.Everything()), boot: c.boots[name], seen: c.seen[name], counted: c.counted[name]}
}

// copyOf copies the disk of a running node, as a backup of its machine would.
func (c *crashDisks) copyOf(n *testNode) *diskCopy {
	copied := c.copyDisk(n.name)
	copied.directory, copied.shard = n.groups.Group(0).Member().Self, n.groups.Group(1).Member().Self
	return copied
}

// putBack puts a copy in the place of a node's disk.
func (c *crashDisks) putBack(name string, old *diskCopy) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.disks[name], c.boots[name], c.seen[name], c.counted[name] = old.disk, old.boot, old.seen, old.counted
}

// damage changes a byte among the first entries of a node's log of the directory.
func (c *crashDisks) damage(t testing.TB, name string) {
	t.Helper()
	const at = 300
	fsys, damaged := c.disks[name], false
	for _, file := range fsys.Files() {
		if data := bytes.Clone(fsys.Peek(file)); strings.HasPrefix(file, "/directory/") && strings.HasSuffix(file, ".seg") && len(data) > at {
			data[at] ^= 1
			damaged = true
			if err := disk.Replace(fsys, file, data); err != nil {
				t.Fatal(err)
			}
		}
	}
	if !damaged {
		t.Fatal("nothing to damage")
	}
}
