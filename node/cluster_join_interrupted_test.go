package node_test

import (
	"errors"
	"fmt"
	"math"
	"sync/atomic"
	"testing"

	"cloakroom/cluster/disk"
	"cloakroom/node"
	"cloakroom/node/folder"
)

// With a new token, the node was told that its own name is taken.
func TestAJoinWhoseAnswerWasLostGoesOnWithANewToken(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newCluster(t, options{disk: "continuous"})
		cfg := s.joinerConfig("n2", s.token())
		first := cfg
		first.SetCarrier(network(t))
		must[string](t)(node.Join(t.Context(), first))
		f := must[*folder.Folder](t)(folder.Open(disk.OS(), cfg.Folder))
		s.must(f.Update(func(n *folder.Node) { n.Cluster = folder.Cluster{} })) // a join writes it last
		s.must(f.Close())
		cfg.JoinToken = s.token()
		s.run(cfg).waitReady()
	})
}

// steppingFS counts the changes of a node's folder that become durable, and closes reached at one of them.
type steppingFS struct {
	disk.FS
	left    atomic.Int64
	reached chan struct{}
	dies    bool // no file is replaced after that step, as if the process had died there
}

func (fs *steppingFS) SyncDir(string) error {
	if fs.left.Add(-1) == 0 {
		close(fs.reached)
	}
	return nil
}

func (fs *steppingFS) Rename(from, to string) error {
	if fs.dies && fs.left.Load() <= 0 {
		return errors.New("the process has died")
	}
	return fs.FS.Rename(from, to)
}

func TestAJoinSucceedsAfterACrashAtAnyStep(t *testing.T) {
	if testing.Short() {
		t.Skip("some dozen joins")
	}
	for name, test := range map[string]struct{ memberDies, newToken bool }{
		"the same token":       {},
		"a new token":          {newToken: true},
		"the member is killed": {memberDies: true},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				s := newCluster(t, options{nodes: 3, disk: "continuous"})
				for step, registered := int64(1), false; !registered; step++ {
					name := fmt.Sprint("new", step)
					cfg := s.joinerConfig(name, s.token())
					fs := &steppingFS{FS: unsyncedFS{disk.OS()}, reached: make(chan struct{}), dies: !test.memberDies}
					fs.left.Store(math.MaxInt64)
					h := openNode(t, with(cfg, func(cfg *node.Config) { cfg.FS = fs }))
					fs.left.Store(step)
					select {
					case <-fs.reached:
					case <-h.runInBackground().ran:
					}
					info, _ := s.node.DirectoryView().Node(name)
					registered = info.Active() // the later steps are those of any start
					t.Logf("step %d, at stage %s", step, h.node.Stage())
					if test.newToken {
						cfg.JoinToken = s.token()
					}
					if test.memberDies {
						s.kill("n1")
						s.start("n1").waitReady()
					} else {
						h.crash()
						h = openNode(t, cfg).runInBackground()
					}
					h.waitReady()
					h.crash()
					retryCommand(t, func() error { return s.node.RemoveDead(t.Context(), name) })
					s.waitSettled()
				}
			})
		})
	}
}
