package placement

import (
	"math"
	"testing"
)

// Whatever the sizes are, a node that has dropped a read replica does not add it again, and one that has added one can hold its
// shard twice without dropping it.
func TestAReadReplicaThatFitsIsNotDroppedRightAfterItIsAdded(t *testing.T) {
	const usable = 1 << 30
	added, dropped := 0, 0
	for size := int64(1); size < usable; size += 1 + size/2 {
		for others := int64(0); others < 8*usable; others += usable / 50 {
			for _, room := range []NodeRoom{
				{Used: others, Usable: usable, FreeDisk: math.MaxInt64},
				{FreeDisk: others},
			} {
				withIt := room
				withIt.Used += 2 * size
				withIt.FreeDisk -= 3*size + 64<<20 // two snapshots, and the log
				fits := room.whyNotAdd(size) == ""
				mustDrop := withIt.whyDrop(size) != ""
				if fits && mustDrop {
					t.Fatalf("%+v adds and drops a read replica of %d bytes", room, size)
				}
				if fits {
					added++
				} else if mustDrop {
					dropped++
				}
			}
		}
	}
	if added == 0 || dropped == 0 {
		t.Errorf("%d added, %d dropped", added, dropped)
	}
}
