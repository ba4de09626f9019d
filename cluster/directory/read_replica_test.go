package directory

import (
	"bytes"
	"reflect"
	"slices"
	"testing"

	"cloakroom/internal/test/golden"
)

func (l *feeder) switchReadReplicas(on bool) *Command {
	settings := l.Load().Settings
	settings.ReadReplicas = on
	return &Command{SetSettings: &settings}
}

func (l *feeder) addReader(g GroupID, identity, on string) *Command {
	r := preparing(identity, on, 1)
	r.State = ReadOnly
	return &Command{AddReplica: &AddReplica{Group: g, Seen: l.Load().Epoch, Replica: r}}
}

func moveReader(state ReplicaState) *Command {
	return &Command{SetReplica: &SetReplica{Group: 1, ID: "r-reader", State: state}}
}

// withReader returns a directory whose shard has a voter on n1, and a read replica on n2.
func withReader(t *testing.T) *feeder {
	l := foundedAt(t, 8)
	l.want(Done, &Command{PutNode: &PutNode{Node: node("n2", 1), Level: 8}})
	l.want(Conflict, l.addReader(1, "reader", "n2"))
	l.want(Done, l.switchReadReplicas(true))
	l.want(Done, l.addReader(1, "reader", "n2"))
	return l
}

func TestReadReplicasAreRefusedAtLevel7(t *testing.T) {
	l := foundedAt(t, 7)
	l.want(Done, &Command{PutNode: &PutNode{Node: node("n2", 1), Level: Level}})
	for _, cmd := range []*Command{l.switchReadReplicas(true), l.addReader(1, "reader", "n2")} {
		if got := l.do(cmd); got.Code != Invalid && got.Code != Malformed {
			t.Errorf("got %+v", got)
		}
	}
	if v := l.Load(); v.Settings.ReadReplicas || len(v.Shards[0].ReadReplicas) > 0 {
		t.Errorf("level 7 has %+v", v.Shards[0])
	}
}

func TestAReadReplicaIsListedApartAndCountsForFiles(t *testing.T) {
	l := withReader(t)
	l.want(Already, l.addReader(1, "reader", "n2"))
	l.want(Conflict, l.addReader(1, "second", "n2"))
	l.want(Conflict, l.addReader(1, "beside-the-voter", "n1"))
	l.want(Invalid, l.addReader(DirectoryGroup, "of-the-directory", "n2"))
	l.want(Conflict, &Command{AddReplica: &AddReplica{Group: 1, Seen: l.Load().Epoch, Replica: preparing("beside", "n2", 1)}})
	l.want(Conflict, &Command{RemoveNode: &RemoveNode{Name: "n2"}})

	restored := New()
	if err := restored.Restore(bytes.NewReader(image(t, l.Machine))); err != nil {
		t.Fatal(err)
	}
	for _, m := range []*Machine{l.Machine, restored} {
		v := m.Load()
		_, r, found := v.ReplicaAt("at-reader")
		switch {
		case len(v.Shards[0].Replicas) != 1 || !v.IsReadReplica(1, "r-reader") || v.IsReadReplica(1, "r1"):
			t.Errorf("got %+v", v.Shards[0])
		case !found || r.State != ReadOnly || !v.Lists(1, "n2"):
			t.Errorf("it is not found: %+v", r)
		case v.Holds("n2") != 1 || v.ReadReplicasOn("n2") != 1 || m.Holdings()["r-reader"].Node != "n2":
			t.Errorf("it does not count for n2: %+v", m.Holdings())
		}
	}
	golden.Check(t, "testdata/snapshot-read-replicas.golden", image(t, l.Machine))
	golden.Seed(t, "FuzzRestore", "read-replicas", image(t, l.Machine))
}

func TestAReadReplicaIsPreparingBeforeItVotes(t *testing.T) {
	l := withReader(t)
	l.want(Invalid, moveReader(Voter))
	stale := moveReader(Preparing)
	stale.SetReplica.Seen = l.Load().Epoch - 1
	l.want(Conflict, stale)
	before := l.Load()
	l.want(Done, moveReader(Preparing))
	if s := l.Load().Shards[0]; len(s.ReadReplicas) > 0 || s.Replicas[1].State != Preparing || !before.IsReadReplica(1, "r-reader") {
		t.Fatalf("got %+v", s)
	}
	l.want(Invalid, moveReader(ReadOnly))
	l.want(Done, moveReader(Voter))
}

func TestALeavingReadReplicaIsNoVoter(t *testing.T) {
	restart := &Command{PutNode: &PutNode{Node: node("n2", 2), Replaces: incarnation("n2", 1), Level: Level}}
	for _, leave := range []*Command{moveReader(Leaving), restart, {RemoveNode: &RemoveNode{Name: "n2", Dead: true}}} {
		l := withReader(t)
		voters := l.Load().Shards[0].Replicas
		l.want(Conflict, &Command{DropReplica: &DropReplica{Group: 1, ID: "r-reader"}})
		l.want(Done, leave)
		l.want(Conflict, moveReader(Preparing))
		if s := l.Load().Shards[0]; !slices.Equal(s.Replicas, voters) || s.ReadReplicas[0].State != Leaving {
			t.Fatalf("got %+v", s)
		}
		l.want(Done, &Command{DropReplica: &DropReplica{Group: 1, ID: "r-reader"}})
		if s := l.Load().Shards[0]; !reflect.DeepEqual(s.GroupInfo, GroupInfo{Generation: 1, Changed: s.Changed, Replicas: voters}) {
			t.Fatalf("got %+v", s)
		}
	}
}

func TestANewGenerationHasNoReadReplicas(t *testing.T) {
	voter := preparing("new", "n1", 2)
	voter.State = Voter
	for _, restart := range []func(seen uint64) *Command{
		func(seen uint64) *Command {
			return &Command{RefoundGroup: &RefoundGroup{Group: 1, Seen: seen, Replica: voter}}
		},
		func(seen uint64) *Command {
			return &Command{ReviveGroup: &ReviveGroup{Group: 1, Seen: seen, Generation: 2, Replica: voter}}
		},
	} {
		l := withReader(t)
		l.want(Done, &Command{PutNode: &PutNode{Node: node("n1", 2), Replaces: incarnation("n1", 1), Level: Level}})
		if !l.Load().Lost(1) {
			t.Fatal("a read replica counts as a voter")
		}
		l.want(Done, restart(l.Load().Epoch))
		if _, _, listed := l.Load().Replica("r-reader"); listed {
			t.Errorf("got %+v", l.Load().Shards[0])
		}
	}
}

func TestADrainingNodeGetsNoReadReplica(t *testing.T) {
	l := withReader(t)
	l.want(Done, &Command{PutNode: &PutNode{Node: node("n3", 1), Level: Level}})
	l.want(Done, &Command{DrainNode: &DrainNode{Name: "n3"}})
	l.want(Conflict, l.addReader(1, "third", "n3"))
	l.want(Done, &Command{DrainNode: &DrainNode{Name: "n3", LeadersOnly: true}})
	l.want(Done, l.addReader(1, "third", "n3"))
}
