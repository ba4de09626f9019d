package directory

import "maps"

const (
	// windowSteps is the number of steps in a window. Times are rounded up to a whole step.
	windowSteps = 60
	// maxHashes bounds the person hashes that one window stores. Further people have no hash, so each read counts them again. A
	// budget below LargeBudget never reaches the limit.
	maxHashes = LargeBudget
	// sharedHashes bounds the hashes of all windows together at cluster level 1. One window takes at most half.
	sharedHashes = 1 << 20
)

// window holds the people that count against one budget. A person counts until the window's length
// has passed since their last-shown time: the latest time at which a node may have shown them.
type window struct {
	length int64            // milliseconds
	last   map[uint64]int64 // person hash → last-shown time
	counts map[int64]int    // last-shown time → number of people, with or without a stored hash
	peak   int              // the largest size that the map last has had
}

func newWindow(length int64) *window {
	return &window{length: length, last: map[uint64]int64{}, counts: map[int64]int{}}
}

// add counts people who may be shown up to the time until. It stores at most capacity new hashes,
// and returns how many it stored.
func (w *window) add(people Persons, until int64, capacity int) (storedHashes int) {
	step := w.length / windowSteps
	until = (until + step - 1) / step * step
	for _, person := range people {
		switch was, known := w.last[person]; {
		case known && was >= until:
			continue
		case known:
			w.counts[was]--
			w.last[person] = until
		case storedHashes < capacity:
			storedHashes++
			w.last[person] = until
		}
		w.counts[until]++
	}
	w.peak = max(w.peak, len(w.last))
	return storedHashes
}

// expire drops the people who no longer count, and returns the number of hashes that it removed.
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

// countUnknown returns how many of the people have no stored hash in the window.
func (w *window) countUnknown(people Persons) (n int) {
	for _, person := range people {
		if _, known := w.last[person]; !known {
			n++
		}
	}
	return n
}
