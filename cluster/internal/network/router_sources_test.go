package network

import (
	"slices"
	"testing"
)

func TestCoverTakesFewNodes(t *testing.T) {
	got := cover(6, []string{"a", "b", "c", "d"}, []uint64{0b000011, 0b001110, 0b010001, 0b011000})
	if want := (sources{"c", "b", "b", "b", "c", ""}); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
