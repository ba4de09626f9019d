package replica

import (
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
	for _, delay := range []time.Duration{500 * time.Millisecond, 2 * time.Second} {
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

func TestEarlyAnswersCountForNothingAndEndWhenADiskHangs(t *testing.T) {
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
