package replica

import (
	"bytes"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"cloakroom/cluster/disk/disktest"
)

// delaySyncs makes each fsync of the named disks take that long, until the test ends.
func (d *durable) delaySyncs(delay time.Duration, names ...string) {
	for _, name := range names {
		d.disks[name].Before(func(op disktest.Op) error {
			if op.Kind == disktest.Sync || op.Kind == disktest.SyncDir {
				select {
				case <-time.After(delay):
				case <-d.t.Context().Done():
				}
			}
			return nil
		})
	}
}

func TestEquallySlowDisksKeepTheirLeaderAndElectANewOne(t *testing.T) {
	for _, delay := range []time.Duration{500 * time.Millisecond, 1200 * time.Millisecond, 2 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			d := newDurable(t, func(c *Config) { c.SyncTime = func(string) time.Duration { return delay } }, "a", "b", "c")
			d.delaySyncs(delay, "a", "b", "c")
			a := d.peers["a"]
			term := a.Term()
			for range 5 {
				d.write(a, 5000) // one of these begins a new file
			}
			if !a.Leads() || a.Term() != term {
				t.Fatalf("%v: the leader has changed", delay)
			}
			d.kill("a")
			for began := time.Now(); !d.peers["b"].Leads() && !d.peers["c"].Leads(); <-time.After(delay) {
				if time.Since(began) > 400*delay {
					t.Fatalf("%v: nobody was elected", delay)
				}
			}
			d.write(d.leader(), 50)
		})
	}
}

func TestEarlyAnswersBeforeFsyncCommitNothingAndEndWhenADiskHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDurable(t, nil, "a", "b", "c")
		a := d.peers["a"]
		d.write(a, 50)
		d.same("a", "b", "c")
		committed := a.Progress().Commit
		d.delaySyncs(time.Hour, "b", "c")
		a.ProposeNoop()
		<-time.After(time.Second)
		a.trans.answered()
		<-time.After(hungAfter / 2)
		if !a.Leads() {
			t.Fatal("the leader has stepped down")
		}
		if a.othersCanElect(time.Hour) || a.Progress().Commit != committed {
			t.Error("an early answer has counted")
		}
		for name, req := range map[string]*raft.AppendEntriesRequest{
			"an earlier term": {RPCHeader: raft.RPCHeader{ID: []byte("r-a")}, Term: a.Term() - 1},
			"a later term":    {RPCHeader: raft.RPCHeader{ID: []byte("r-a")}, Term: a.Term() + 1},
			"another leader":  {RPCHeader: raft.RPCHeader{ID: []byte("r-c")}, Term: a.Term()},
		} {
			if d.peers["b"].mayAnswerEarly(req) {
				t.Errorf("%s gets an early answer", name)
			}
		}
		<-time.After(hungAfter / 2)
		if a.Leads() {
			t.Error("the leader has not noticed that both disks hang")
		}
	})
}

// A pause of the disks looks like a very slow fsync, and the first round of the election fails.
func TestALongElectionTimeoutHasACapAndEndsWithItsCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var fsync atomic.Int64
		d := newDurable(t, func(c *Config) {
			c.SyncTime = func(string) time.Duration { return time.Duration(fsync.Load()) }
		}, "a", "b", "c")
		d.write(d.peers["a"], 50)
		d.same("a", "b", "c")
		d.net.cut("at-b", "at-c")
		d.kill("a")
		delete(d.peers, "a")
		<-time.After(2 * time.Second)

		fsync.Store(int64(time.Minute))
		d.peers["b"].allowForDisks("r-c")
		d.peers["c"].allowForDisks("r-b")
		<-time.After(2 * time.Second)
		if got, want := d.peers["b"].raft.ReloadableConfig().ElectionTimeout, 20450*time.Millisecond; got != want {
			t.Errorf("election timeout: got %v, want %v", got, want)
		}

		fsync.Store(0)
		d.net.heal("at-b", "at-c")
		if d.leaderWithin(watchEvery+4*diskElectionTimeout) == nil {
			t.Error("nobody leads, although the disks are quick again")
		}
	})
}

// An election can end between the raise of its timeout and the restart of its timer.
func TestRestartingTheTimerOfAnElectionThatHasEndedLogsNoError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		d := newDurable(t, func(c *Config) {
			c.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelError}))
		}, "a")
		d.write(d.peers["a"], 1)
		d.peers["a"].setElectionTimeout(false)
		d.peers["a"].restartElectionTimer()
		if log.Len() > 0 {
			t.Errorf("got %s", &log)
		}
	})
}

func TestAHungDiskCollectsNoConnections(t *testing.T) {
	for name, hung := range map[string][]string{"a follower": {"c"}, "both followers": {"b", "c"}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := newDurable(t, nil, "a", "b", "c")
				d.write(d.peers["a"], 50)
				d.same("a", "b", "c")
				d.delaySyncs(time.Hour, hung...)
				d.peers["a"].ProposeNoop()
				<-time.After(time.Minute)
				streams := d.peers["c"].streams
				streams.mu.Lock()
				defer streams.mu.Unlock()
				if got, most := len(streams.conns), 2*(pooled+maxPreVotes); got > most {
					t.Errorf("got %d connections, want at most %d", got, most)
				}
			})
		})
	}
}

func TestARefusedSnapshotIsReadToItsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDurable(t, nil, "a", "b", "c")
		d.delaySyncs(time.Hour, "c")
		d.write(d.peers["a"], 50)
		<-time.After(time.Second)
		state := bytes.NewReader(make([]byte, 1000))
		responses := make(chan raft.RPCResponse, 1)
		d.peers["c"].awaitMainLoop(raft.RPC{Command: new(raft.InstallSnapshotRequest), Reader: state, RespChan: responses})
		if got := (<-responses).Error; got != errNotTaken || state.Len() > 0 {
			t.Errorf("got %v with %d bytes unread, want a refusal and none", got, state.Len())
		}
	})
}
