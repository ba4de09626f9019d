package local

import (
	"bytes"
	"os"
	"reflect"
	"testing"

	"cloakroom/cluster/wire"
)

func sampleHistory() *History {
	return &History{Format: 1, Since: 9,
		Incarnations: []Incarnation{{"a", 1, 20_001}, {"c", 30_003, 40_003}},
		Directory:    LogPosition{Replica: "r-1", Term: 3, Index: 70},
		Stopped:      &wire.Rollback{Witness: "n1", Start: wire.Start{Node: "n2", Incarnation: "c", Boot: 40_003}}}
}

func TestLacksReportsANodeStartThatTheHistoryShouldHaveRecorded(t *testing.T) {
	for what, test := range map[string]struct {
		incarnation string
		boot, epoch uint64
		want        bool
	}{
		"the present life":                  {"c", 40_003, 10, false},
		"an earlier life":                   {"a", 10_001, 10, false},
		"a life of an earlier release":      {"b", 30_002, 10, false},
		"a node that is not registered":     {"", 0, 10, false},
		"a higher number":                   {"c", 50_003, 10, true},
		"a number that another life used":   {"a", 30_003, 10, true},
		"a folder from before this history": {"z", 50_003, 9, false},
	} {
		if got := sampleHistory().Lacks(wire.Start{Incarnation: test.incarnation, Boot: test.boot}, test.epoch); got != test.want {
			t.Errorf("%s: got %v, want %v", what, got, test.want)
		}
	}
}

func TestAHistoryKeepsItsLastStarts(t *testing.T) {
	h := sampleHistory()
	for boot := range uint64(2 * maxIncarnations) {
		h.Begin("life", 50_000+boot)
	}
	if len(h.Incarnations) != maxIncarnations || h.Incarnations[0].First != 50_000+maxIncarnations {
		t.Errorf("got %d lives from %d on", len(h.Incarnations), h.Incarnations[0].First)
	}
}

func TestTheFormatOfAHistory(t *testing.T) {
	golden, err := os.ReadFile("testdata/history-1.golden")
	if err != nil {
		t.Fatal(err)
	}
	if got, err := decode(golden); err != nil || !reflect.DeepEqual(got, sampleHistory()) {
		t.Fatalf("got %+v, %v", got, err)
	}
	for i := range golden {
		flipped := bytes.Clone(golden)
		flipped[i] ^= 1
		if _, err := decode(flipped); err == nil {
			t.Errorf("a flipped bit in byte %d is not noticed", i)
		}
	}
}

func FuzzHistory(f *testing.F) {
	f.Fuzz(func(t *testing.T, data []byte) {
		h, err := decode(data)
		if err != nil {
			return
		}
		h.Begin("life", 7)
		if h.Lacks(wire.Start{Incarnation: "life", Boot: 7}, NotJoined) {
			t.Errorf("%+v lacks its present life", h)
		}
	})
}
