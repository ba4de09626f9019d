package directory

import (
	"bytes"
	"slices"
	"testing"
	"time"
)

func TestOnlyOneOfTwoSimultaneousStopsIsRecorded(t *testing.T) {
	first := []Stop{{Node: "n1", Incarnation: incarnation("n1", 1), At: 5}}
	second := []Stop{{Node: "n2", Incarnation: incarnation("n2", 1), At: 5}}
	withOperator(t, 10).want(Invalid, &Command{SetStops: &SetStops{New: first}})

	l := withOperator(t, 11)
	l.want(Invalid, &Command{SetStops: &SetStops{New: []Stop{{Node: "n1"}}}})
	l.want(Done, &Command{SetStops: &SetStops{New: first}})
	l.want(Already, &Command{SetStops: &SetStops{New: first}})
	l.want(Conflict, &Command{SetStops: &SetStops{New: second}})
	l.want(Done, &Command{SetStops: &SetStops{Old: first, New: second}})

	var image bytes.Buffer
	if _, err := l.Snapshot().WriteTo(&image); err != nil {
		t.Fatal(err)
	}
	restored := New()
	if err := restored.Restore(&image); err != nil || !slices.Equal(restored.Load().Stops, second) {
		t.Errorf("after a snapshot: %v, %v", restored.Load().Stops, err)
	}
}

func TestAStopIsPlannedForAMinuteOrUntilTheRestart(t *testing.T) {
	at := time.UnixMilli(1_800_000_000_000)
	v := &View{
		Nodes: []NodeInfo{{Name: "n1", Incarnation: "first"}, {Name: "n2", Incarnation: "second"}},
		Stops: []Stop{{"n1", "first", at.UnixMilli()}, {"n2", "first", at.UnixMilli()}, {"n3", "first", at.UnixMilli()}},
	}
	for after, want := range map[time.Duration]int{-time.Hour: 0, -time.Second: 1, 59 * time.Second: 1, time.Minute: 0} {
		if got := v.PlannedStops(at.Add(after)); !slices.Equal(got, v.Stops[:want]) {
			t.Errorf("after %v: got %v", after, got)
		}
	}
}
