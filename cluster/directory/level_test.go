package directory

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Each release recorded random histories at its level, with the state that they led to.
// This program reaches the same state, byte for byte, so old and new nodes can share a cluster.
func TestHistoriesOfEarlierReleasesReplayToTheSameState(t *testing.T) {
	t.Run("ddb4a28", func(t *testing.T) { replay(t, "history-0.golden.gz") })
	t.Run("e43c20e", func(t *testing.T) { replay(t, "history-1.golden.gz") })
	t.Run("00dea4a8", func(t *testing.T) { replay(t, "history-2.golden.gz") })
	t.Run("891a5037", func(t *testing.T) { replay(t, "history-3.golden.gz") })
	t.Run("f42c6efb", func(t *testing.T) { replay(t, "history-4.golden.gz") })
	t.Run("b2196e02", func(t *testing.T) { replay(t, "history-5.golden.gz") })
	t.Run("d6e24556", func(t *testing.T) { replay(t, "history-6.golden.gz") })
	t.Run("96e21171", func(t *testing.T) { replay(t, "history-7.golden.gz") })
	t.Run("e4f86baa", func(t *testing.T) { replay(t, "history-8.golden.gz") })
	t.Run("95b5d737", func(t *testing.T) { replay(t, "history-9.golden.gz") })
	t.Run("bc4a2949", func(t *testing.T) { replay(t, "history-10.golden.gz") })
}

// replay reads four histories. A line is a command in hexadecimal, the state at that point after "~ ", or the last state after "= ".
func replay(t *testing.T, name string) {
	file, err := os.Open(filepath.Join("testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	unpacked, err := gzip.NewReader(file)
	if err != nil {
		t.Fatal(err)
	}
	m, fed, histories := New(), uint64(0), 0
	lines := bufio.NewScanner(unpacked)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		if mark, want, isState := strings.Cut(lines.Text(), " "); isState {
			var image bytes.Buffer
			if _, err := m.Snapshot().WriteTo(&image); err != nil {
				t.Fatal(err)
			}
			index, hash := m.Applied()
			if got := fmt.Sprintf("%d %x %x", index, hash, sha256.Sum256(image.Bytes())); got != want {
				t.Fatalf("history %d: got %s, want %s", histories, got, want)
			}
			if mark == "=" {
				m, fed = New(), 0
				histories++
			}
			continue
		}
		data, err := hex.DecodeString(lines.Text())
		if err != nil {
			t.Fatal(err)
		}
		fed++
		m.Apply(fed, data)
	}
	if err := lines.Err(); err != nil || histories != 4 {
		t.Errorf("%d histories: %v", histories, err)
	}
}

// The new rules hold from the entry that raises the level, and not before.
func TestTheLevelIsRaisedOnce(t *testing.T) {
	m := New()
	index := uint64(0)
	apply := func(cmd *Command, want Code) {
		t.Helper()
		data, err := cmd.Append(nil)
		if err != nil {
			t.Fatal(err)
		}
		index++
		if got := m.Apply(index, data); got.Code != want {
			t.Errorf("got %+v, want code %d", got, want)
		}
	}
	apply(initCommand(2), Done)
	r := m.Load().Shards[0].Replicas[0]
	n, _ := m.Load().Node(r.Node)
	keep := &Command{KeepReplica: &KeepReplica{Group: 1, ID: r.ID, Incarnation: n.Incarnation}}
	apply(keep, Invalid)
	incarnations := m.Load().ActiveIncarnations()
	apply(&Command{RaiseLevel: &RaiseLevel{Level: 1, Incarnations: incarnations[1:]}}, Conflict)
	apply(&Command{RaiseLevel: &RaiseLevel{Level: Level + 1, Incarnations: incarnations}}, Invalid)
	apply(&Command{RaiseLevel: &RaiseLevel{Level: 1, Incarnations: incarnations}}, Done)
	apply(&Command{RaiseLevel: &RaiseLevel{Level: 1, Incarnations: incarnations}}, Already)
	apply(&Command{RaiseLevel: &RaiseLevel{Level: 0, Incarnations: incarnations}}, Conflict)
	apply(keep, Conflict) // the mode says that logs are in memory
	settings := m.Load().Settings
	settings.RecoveryMode = Continuous
	apply(&Command{SetSettings: &settings}, Done)
	if n.Boot == 0 {
		apply(keep, Conflict)                                                                                                                                                 // a node without a folder
		apply(&Command{PutNode: &PutNode{Node: NodeInfo{Name: n.Name, Incarnation: incarnation(n.Name, 9), Address: n.Address, Boot: 1}, Replaces: n.Incarnation}}, Conflict) // the request dates from before the level was raised
		apply(&Command{PutNode: &PutNode{Node: NodeInfo{Name: n.Name, Incarnation: incarnation(n.Name, 9), Address: n.Address, Boot: 1}, Replaces: n.Incarnation, Level: 1}}, Done)
	}
	settings.RecoveryMode = "none"
	apply(&Command{SetSettings: &settings}, Invalid)
	settings.RecoveryMode, settings.Level = Continuous, 0
	apply(&Command{SetSettings: &settings}, Invalid)
}

// A node's counter also grows while it runs, so the number of starts that operators see is kept separately.
func TestRaiseBootIncreasesTheBootNumberButNotTheCountOfStarts(t *testing.T) {
	l := newFeeder(t)
	n := l.Load().Nodes[0]
	count := func(boot uint64) *Command {
		return &Command{RaiseBoot: &RaiseBoot{Node: n.Name, Incarnation: n.Incarnation, Boot: boot}}
	}
	l.want(Invalid, count(5))
	l.want(Done, &Command{RaiseLevel: &RaiseLevel{Level: 1, Incarnations: l.Load().ActiveIncarnations()}})
	l.want(Conflict, count(5)) // it has no folder
	start := func(serial byte, boot uint64) *Command {
		return &Command{PutNode: &PutNode{Replaces: n.Incarnation, Level: 1,
			Node: NodeInfo{Name: n.Name, Incarnation: incarnation(n.Name, int(serial)), Address: n.Address, Boot: boot}}}
	}
	l.want(Done, start(9, 3))
	l.want(Conflict, count(5)) // that incarnation has ended
	n = l.node(n.Name)
	l.want(Done, count(5))
	l.want(Already, count(5))
	l.want(Conflict, count(4))
	l.want(Done, count(9))
	if now := l.node(n.Name); now.Boot != 9 || now.Started() != 3 {
		t.Errorf("got %+v", now)
	}
	l.want(Conflict, start(10, 9)) // started from an old copy of its folder
	l.want(Done, start(10, 10))
	if now := l.node(n.Name); now.Boot != 10 || now.Started() != 4 {
		t.Errorf("the next start: %+v", now)
	}
}

func TestTheFirstLevelIsKnownFromLevel9OnAndSurvivesARaiseAndASnapshot(t *testing.T) {
	for first, known := range map[uint32]uint32{0: 0, 8: 0, 9: 9, 10: 10} {
		l := foundedAt(t, first)
		l.do(&Command{RaiseLevel: &RaiseLevel{Level: Level, Incarnations: l.Load().ActiveIncarnations()}})
		restored := New()
		if err := restored.Restore(bytes.NewReader(image(t, l.Machine))); err != nil {
			t.Fatal(err)
		}
		if got := restored.Load().FoundingLevel; got != known {
			t.Errorf("founded at %d: got %d, want %d", first, got, known)
		}
	}
}
