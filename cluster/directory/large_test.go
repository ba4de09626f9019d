package directory

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"cloakroom"
)

// largest returns a cluster of the most nodes and shards, in which each node has a replica of every shard.
func largest(tb testing.TB) *feeder {
	l := &feeder{Machine: New(), t: tb}
	first := initCommand(cloakroom.MaxShards)
	first.Init.Settings.Level = Level
	first.Init.Settings.ReadReplicas = true
	l.want(Done, first)
	for i := 2; i <= MaxNodes; i++ {
		name := fmt.Sprint("n", i)
		start := join(name, 1)
		start.PutNode.Level = Level
		start.PutNode.Node.Boot = 1
		l.want(Done, start)
		l.want(Done, l.add(DirectoryGroup, preparing(name, name, 1)))
	}
	view := *l.Load() // a command for each replica would index all of them again
	view.Shards = slices.Clone(view.Shards)
	for s := range view.Shards {
		for i := 2; i <= MaxNodes; i++ {
			r := preparing(fmt.Sprintf("%d-%d", s, i), fmt.Sprint("n", i), 1)
			r.State = ReadOnly
			view.Shards[s].ReadReplicas = append(view.Shards[s].ReadReplicas, r)
		}
	}
	l.view.Store(view.indexed())
	l.syncHoldings(&view)
	return l
}

// BenchmarkReportsOfTheLargestCluster measures the two commands that each node sends all the time while shards are written.
func BenchmarkReportsOfTheLargestCluster(b *testing.B) {
	l := largest(b)
	count := uint64(1)
	b.Run("boot", func(b *testing.B) {
		for b.Loop() {
			count++
			l.want(Done, &Command{RaiseBoot: &RaiseBoot{Node: "n2", Incarnation: incarnation("n2", 1), Boot: count}})
		}
	})
	b.Run("positions", func(b *testing.B) {
		for b.Loop() {
			count++
			report := &NotePositions{Node: "n2", Incarnation: incarnation("n2", 1), Positions: map[string]Position{}}
			for s := range cloakroom.MaxShards {
				report.Positions[fmt.Sprintf("r-%d-2", s)] = Position{Term: 1, Index: count}
			}
			if got := l.do(&Command{NotePositions: report}); got.Code != Done {
				b.Fatalf("got %+v", got)
			}
		}
	})
	b.Logf("a snapshot has %d bytes", len(image(b, l.Machine)))
}

func TestTheLargestClusterSurvivesASnapshot(t *testing.T) {
	l := largest(t)
	l.want(Done, &Command{RaiseBoot: &RaiseBoot{Node: "n2", Incarnation: incarnation("n2", 1), Boot: 2}})
	before := image(t, l.Machine)
	l.syncHoldings(l.Load())
	if !bytes.Equal(image(t, l.Machine), before) {
		t.Error("a raised boot number has left the holdings out of date")
	}
	restored := New()
	if err := restored.Restore(bytes.NewReader(before)); err != nil {
		t.Fatal(err)
	}
	if got, want := len(restored.Holdings()), MaxNodes*cloakroom.MaxShards; got != want {
		t.Errorf("got %d holdings, want %d", got, want)
	}
}
