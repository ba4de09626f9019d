package node

import (
	"testing"

	"cloakroom/cluster/placement"
)

func TestTheSetsOfReadersFitTheHeapOfAFullNode(t *testing.T) {
	for _, total := range totals() {
		b := divide(total)
		cfg := Config{}
		cfg.Memory.Limit = b.limits(0, true).all
		each := cfg.readersBytes()
		heap := int(b.heapLimit(placement.Room(b.Records, defaultShards)))
		use := heapUse{rest: 20 << 20}
		room := use.roomWithin(heap)

		budgets := roomForBudgets(room, each)
		audit := roomForAudit(room, each, budgets)
		if budgets < each || use.rest+budgets+audit > heap*9/10 {
			t.Errorf("of %d MiB, the heap gets %d, the budgets %d and the audit log %d", total>>20, heap>>20, budgets>>20, audit>>20)
		}
		if got := roomForAudit(room, each, 0); got != each {
			t.Errorf("of %d MiB, the audit log gets %d without budgets, want %d", total>>20, got>>20, each>>20)
		}
	}
}

func TestTheSetsOfReadersGiveWayToTheRestOfTheHeap(t *testing.T) {
	const mib, limit = 1 << 20, 640 << 20
	var use heapUse
	for _, step := range []struct {
		what             string
		live, sets, want int
	}{
		{"an idle node", 40, 0, 400},
		{"the sets grow between two collections", 40, 200, 400},
		{"a collection", 340, 300, 400},
		{"a count of duplicates", 490, 300, 300},
		{"the sets shrink during a collection", 491, 200, 299},
		{"the count has ended", 240, 200, 400},
	} {
		use.update(step.live*mib, step.sets*mib)
		if got := use.roomWithin(limit) / mib; got < step.want-1 || got > step.want {
			t.Errorf("%s: got room for %d MiB, want %d", step.what, got, step.want)
		}
	}
}

func TestWithAConfiguredLimitTheSetsOfReadersGetWhatTheMachineHasLeft(t *testing.T) {
	const mib = 1 << 20
	for _, c := range []struct {
		what                  string
		there, limit          int64
		leastSets, mostToHeap int
	}{
		{"a small node on a large machine", 24 << 30, 160 * mib, 100, 12 << 30},
		{"a node that fills its control group", 2048 * mib, 1536 * mib, 1, 384 * mib / 2},
	} {
		cfg := Config{}
		cfg.Memory.Limit = c.limit
		each := cfg.readersBytes()
		use := heapUse{rest: 20 * mib}
		room := use.roomWithin(int(heapBesideRecords(c.there, placement.Room(c.limit, defaultShards))))
		budgets := roomForBudgets(room, each)
		heap := use.rest + budgets + roomForAudit(room, each, budgets)
		if budgets < c.leastSets*each || heap > c.mostToHeap {
			t.Errorf("%s: the budgets get %d MiB, and the heap holds %d", c.what, budgets/mib, heap/mib)
		}
	}
}
