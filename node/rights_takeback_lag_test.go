package node_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cloakroom/cluster/disk"
	"cloakroom/node"
)

// laggingDirectory delays each sync of the directory's log while it is on.
type laggingDirectory struct {
	disk.FS
	on atomic.Bool
}

func (l *laggingDirectory) Create(name string) (disk.File, error) { return l.open(l.FS.Create, name) }
func (l *laggingDirectory) Edit(name string) (disk.File, error)   { return l.open(l.FS.Edit, name) }

func (l *laggingDirectory) open(open func(string) (disk.File, error), name string) (disk.File, error) {
	f, err := open(name)
	if err == nil && strings.Contains(name, "/directory/") {
		f = laggingFile{f, &l.on}
	}
	return f, err
}

type laggingFile struct {
	disk.File
	on *atomic.Bool
}

func (f laggingFile) Sync() error {
	if f.on.Load() {
		<-time.After(100 * time.Millisecond)
	}
	return nil
}

// The node saw the takeover in the shard, but not yet in the directory, and said that it came from below level 5.
func TestALoginIsTakenBackAtANodeThatLags(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{nodes: 2, disk: "continuous"})
		lagging := &laggingDirectory{FS: unsyncedFS{disk.OS()}}
		n3 := l.join("n3", func(cfg *node.Config) { cfg.FS = lagging })
		l.waitAllReady()
		l.waitSettled()
		first := l.logIn(201, "s")
		l.scheduleErasure(first)
		lagging.on.Store(true)
		defer lagging.on.Store(false)
		second := l.logIn(201, "s")
		n3.takeBack(first).want(t, 200, "").wantText(t, second.ID)
	})
}
