package audit

import "testing"

func TestTheSetOfNamedPeopleIsBounded(t *testing.T) {
	var n named
	for mark := uint64(1); mark <= maxSlots; mark++ {
		before := n.has(mark)
		if n.add(mark); before || !n.has(mark) || n.has(1) != (mark <= maxSlots/4*3) || len(n.slots) > maxSlots {
			t.Fatalf("wrong at mark %d, with %d slots", mark, len(n.slots))
		}
	}
}
