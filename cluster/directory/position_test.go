package directory

import (
	"bytes"
	"testing"
)

func TestRecordedLogPositionsOfReplicasNeverDecrease(t *testing.T) {
	l := newFeeder(t)
	r := l.Load().Shards[0].Replicas[0]
	note := func(want Code, incarnation, id string, at Position) {
		t.Helper()
		if got := l.do(&Command{NotePositions: &NotePositions{Node: r.Node, Incarnation: incarnation, Positions: map[string]Position{id: at}}}); got.Code != want {
			t.Errorf("got %+v, want code %d", got, want)
		}
	}
	note(Invalid, r.Incarnation, r.ID, Position{Term: 2, Index: 10}) // level 0
	l.want(Done, &Command{RaiseLevel: &RaiseLevel{Level: 1, Incarnations: l.Load().ActiveIncarnations()}})
	epoch, decisions := l.Load().Epoch, l.Decisions()
	note(Conflict, incarnation(r.Node, 9), r.ID, Position{Term: 9, Index: 99})
	note(Already, r.Incarnation, "r-unknown", Position{Term: 9, Index: 99})
	note(Done, r.Incarnation, r.ID, Position{Term: 2, Index: 10})
	note(Already, r.Incarnation, r.ID, Position{Term: 1, Index: 9})
	note(Done, r.Incarnation, r.ID, Position{Term: 3, Index: 0}) // it has started, and applied nothing yet
	if l.Load().Epoch != epoch || l.Decisions() != decisions {
		t.Error("positions count as decisions")
	}
	var image bytes.Buffer
	if _, err := l.Snapshot().WriteTo(&image); err != nil {
		t.Fatal(err)
	}
	restored := New()
	if err := restored.Restore(&image); err != nil {
		t.Fatal(err)
	}
	if got := restored.Holdings()[r.ID].Position; got != (Position{Term: 3, Index: 10}) {
		t.Errorf("got %+v", got)
	}
}
