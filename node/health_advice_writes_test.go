package node_test

import (
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"cloakroom/cluster/disk"
	"cloakroom/node"
)

// noSnapshotsFS is a file system that can refuse snapshots, as a quota would, although it reports free space.
type noSnapshotsFS struct {
	disk.FS
	refuses *atomic.Bool
}

func (fs noSnapshotsFS) Create(name string) (disk.File, error) {
	if fs.refuses.Load() && strings.Contains(name, ".snap") {
		return nil, syscall.ENOSPC
	}
	return fs.FS.Create(name)
}

func TestAShardThatHasRefusedWritesForAMinuteIsAProblem(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var refuses atomic.Bool
		s := newCluster(t, options{nodes: 1, disk: "continuous", config: func(cfg *node.Config) {
			cfg.FS = noSnapshotsFS{unsyncedFS{disk.OS()}, &refuses}
		}})
		refuses.Store(true)
		large := `{"fields":{"address":{"street":"` + strings.Repeat("x", 900) + `"}}}`
		var people []string // each batch replaces the same people, because the log's limit grows with the state
		for range 200 {
			people = append(people, `{"id":"`+newID()+`",`+large[1:])
		}
		batch := `{"subjects":[` + strings.Join(people, ",") + `]}`
		await(t, "the log is full", func() bool {
			s.call("POST", "/v1/subjects/batch", batch)
			return s.call("POST", "/v1/subjects", large).status != 201
		})
		<-time.After(40 * time.Second)
		if got := s.problems(); got != "[]" {
			t.Errorf("before a minute is over: got the problems %s", got)
		}

		// Nobody writes any more, so the shard's leader has to notice by itself.
		var repaired time.Time
		follow(t, s.node, "read the log of the leader", func() {
			if got := s.problems(); !strings.Contains(got, "all writes to shard 0 have failed for over a minute (log of shard 0 is full") {
				t.Errorf("got the problems %s", got)
			}
			s.waitLog("log not compacted")
			refuses.Store(false)
			repaired = time.Now()
		})
		if took := time.Since(repaired); took > 15*time.Second {
			t.Errorf("the problem outlasted its cause by %v", took)
		}
		s.deposit(ada)
	})
}
