package directory

import "slices"

// maxStarts bounds [View.Starts]. Every manifest of a backup has that list.
const maxStarts = 256

// Start is the start of a node. A copy of a cluster cannot run without one, and its ID is random. So two states with
// different last starts at the same epoch belong to copies that went on separately.
type Start struct {
	Epoch uint64 `json:"epoch"`
	ID    string `json:"id"` // the beginning of the node's incarnation
}

// Starts lists the latest starts, the oldest first.
type Starts []Start

func (v *View) recordStart(incarnation string) {
	if v.Features().RecordedStarts() {
		v.Starts = append(slices.Clone(v.Starts[max(len(v.Starts)+1-maxStarts, 0):]), Start{v.Epoch, incarnation[:12]})
	}
}

// Diverge reports whether two lists name different last starts at an epoch that both of their views have reached.
// It reports false if one list does not reach back that far.
func (s Starts) Diverge(other Starts, epoch uint64) bool {
	a, knowsA := s.lastAt(epoch)
	b, knowsB := other.lastAt(epoch)
	return knowsA && knowsB && a != b
}

func (s Starts) lastAt(epoch uint64) (last Start, known bool) {
	for _, start := range slices.Backward(s) {
		if start.Epoch <= epoch {
			return start, true
		}
	}
	return Start{}, len(s) < maxStarts
}
