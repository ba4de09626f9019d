package admin

import (
	"math"
	"testing"

	"cloakroom/cluster"
	"cloakroom/cluster/wal"
)

// The condition warns of low space before anything is refused.
func TestConditionOfFlagsLowDiskSpaceAndLowMemory(t *testing.T) {
	for _, test := range []struct {
		state        cluster.State
		disk, memory bool
	}{
		{cluster.State{FreeDisk: 1 << 40, Memory: 500 << 20, Limit: 1 << 30}, false, false},
		{cluster.State{FreeDisk: 2*wal.DefaultFloor - 1, Memory: 500 << 20, Limit: 1 << 30}, true, false},
		{cluster.State{Memory: 10 << 20, Limit: 1 << 30}, true, true},
		{cluster.State{FreeDisk: math.MaxUint64}, false, false}, // the free space is unknown
	} {
		if c := conditionOf(&test.state, 4); c.DiskLow != test.disk || c.MemoryLow != test.memory {
			t.Errorf("%+v: %+v", test.state, c)
		}
	}
}
