package directory

import (
	"maps"
	"slices"
)

const (
	// sliceShare limits a node's slice to 1/sliceShare of a budget's free capacity.
	sliceShare = 32
	// minSlice is the smallest slice that is granted. It keeps small budgets exact: a smaller slice
	// saves few debits, and reserves capacity that another node may need.
	minSlice = 8
)

// account records how much of its budgets one principal or actor has used.
type account struct {
	windows []*window            // one for each budget, the longest last; never empty
	slices  map[string]slice     // keyed by [Debit.Holder], the incarnation of a node
	counts  map[string]nodeCount // keyed by holder and window lengths; from cluster level 2 on
}

// slice is a part of a budget that is reserved for one node, which may serve that many people before it reports them
// to the directory. The reservation counts against each of the account's budgets.
type slice struct {
	Seq    uint64 `json:"seq"` // sequence number of the holder's latest debit; 0: there is no holder
	People int    `json:"people"`
	Until  int64  `json:"until_ms"`
}

func (a *account) longest() *window { return a.windows[len(a.windows)-1] }

// windowOf returns the window of a budget. If the budget has changed since the last debit,
// it returns the shortest window that covers the budget's period, or else the longest window.
func (a *account) windowOf(b Budget) *window {
	for _, w := range a.windows {
		if w.length >= b.Seconds*1000 {
			return w
		}
	}
	return a.longest()
}

// used returns how many people count in w, and how much further capacity nodes have reserved.
func (a *account) used(w *window, now int64) (people, reserved int) {
	people = w.used()
	for _, s := range a.slices {
		if s.Until+w.length > now {
			reserved += s.People
		}
	}
	for _, n := range a.counts {
		counted, spare := n.used(w, now)
		people, reserved = people+counted, reserved+spare
	}
	return people, reserved
}

// decide reports whether the people in want fit all budgets, and how large a slice the requesting
// node gets. keep is the part of its slice that the node still holds. decide changes nothing.
func (a *account) decide(budgets []Budget, want Persons, keep int, now int64) Allowance {
	answer := Allowance{Slice: MaxSlice}
	for _, b := range budgets {
		w := a.windowOf(b)
		people, reserved := a.used(w, now)
		free := b.People - people - reserved - w.countUnknown(want)
		answer.Slice = min(answer.Slice, (free+keep)/sliceShare)
		if free >= 0 {
			continue
		}
		if wait := a.wait(w, want, -free, now); wait > answer.Wait {
			answer.Wait, answer.Over, answer.Room = wait, b, max(b.People-people-reserved, 0)
		}
	}
	if answer.Wait > 0 || answer.Slice < minSlice {
		answer.Slice = 0
	}
	return answer
}

// wait returns the milliseconds until w has room for the people in want. lacking is how many of them do not fit now.
func (a *account) wait(w *window, want Persons, lacking int, now int64) int64 {
	freed := make(map[int64]int) // time → capacity that becomes free then
	for until, people := range w.counts {
		freed[until+w.length] = people
	}
	for _, person := range want {
		if until, known := w.last[person]; known {
			freed[until+w.length]-- // this person is in want, so their expiry frees nothing for the request
		}
	}
	for _, s := range a.slices {
		end := s.Until + w.length
		if back := s.Until + ReportEvery.Milliseconds(); s.Seq > 0 && back > now {
			end = min(end, back) // a running node gives its unspent slice back with its next report
		}
		if end > now {
			freed[end] += s.People
		}
	}
	for _, n := range a.counts {
		n.addFreed(freed, w, now)
	}
	for _, at := range slices.Sorted(maps.Keys(freed)) {
		if lacking -= freed[at]; lacking <= 0 {
			return max(at-now, 1)
		}
	}
	return w.length // the request is larger than the budget
}

// expire drops expired people, slices and counts. It returns the number of hashes that it removed.
func (a *account) expire(now int64) (forgotten int) {
	for _, w := range a.windows {
		forgotten += w.expire(now)
	}
	maps.DeleteFunc(a.slices, func(_ string, s slice) bool {
		return s.Until+a.longest().length <= now || s.People == 0 && s.Until <= now
	})
	maps.DeleteFunc(a.counts, func(_ string, n nodeCount) bool {
		people, spare := n.used(a.longest(), now)
		return people == 0 && spare == 0 && n.Until <= now
	})
	return forgotten
}

func (a *account) empty() bool {
	return len(a.slices) == 0 && len(a.counts) == 0 && !slices.ContainsFunc(a.windows, func(w *window) bool { return len(w.counts) > 0 })
}
