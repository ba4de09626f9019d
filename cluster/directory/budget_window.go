package directory

import "maps"

const (
	// windowSteps is into how many steps a window is cut. Times are rounded up to a step.
	windowSteps = 60
	// maxNames bounds the people that one window can recognise. Further people are only counted.
	// A budget that is not large never reaches it.
	maxNames = LargeBudget
	// sharedNames bounds the names of all windows together at level 1. One window takes at most half.
	sharedNames = 1 << 20
)

// window holds the people that count against one budget. A person counts until the
// window's length has passed since a node may last have shown them.
type window struct {
	length int64            // milliseconds
	last   map[uint64]int64 // person → that last time
	counts map[int64]int    // last time → people, remembered or not
	peak   int              // the most entries that the map last has had
}

func newWindow(length int64) *window {
	return &window{length: length, last: map[uint64]int64{}, counts: map[int64]int{}}
}

// add counts people who may be shown until then. It remembers at most room new ones,
// and returns how many.
func (w *window) add(people Persons, until int64, room int) (remembered int) {
	step := w.length / windowSteps
	until = (until + step - 1) / step * step
	for _, person := range people {
		switch was, known := w.last[person]; {
		case known && was >= until:
			continue
		case known:
			w.counts[was]--
			w.last[person] = until
		case remembered < room:
			remembered++
			w.last[person] = until
		}
		w.counts[until]++
	}
	w.peak = max(w.peak, len(w.last))
	return remembered
}

// expire drops the people who no longer count, and returns how many it had remembered.
func (w *window) expire(now int64) (forgotten int) {
	steps, before := len(w.counts), len(w.last)
	maps.DeleteFunc(w.counts, func(until int64, _ int) bool { return until+w.length <= now })
	if len(w.counts) == steps {
		return 0
	}
	maps.DeleteFunc(w.last, func(_ uint64, until int64) bool { return until+w.length <= now })
	if len(w.last) < w.peak/2 { // a map keeps the memory of its deleted entries
		w.last, w.peak = maps.Collect(maps.All(w.last)), len(w.last)
	}
	return before - len(w.last)
}

func (w *window) used() (people int) {
	for _, n := range w.counts {
		people += n
	}
	return people
}

// strangers counts those of the people whom the window does not know.
func (w *window) strangers(people Persons) (n int) {
	for _, person := range people {
		if _, known := w.last[person]; !known {
			n++
		}
	}
	return n
}
