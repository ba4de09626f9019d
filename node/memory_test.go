package node

import (
	"testing"

	"cloakroom/cluster/directory"
	"cloakroom/internal/kdf"
)

// A node's memory budgets never add up to more than the machine has, however small it is. On a large
// machine, records get most of the memory.
func TestMemoryBudgetsFitTheMachine(t *testing.T) {
	for _, total := range []int64{160 << 20, 256 << 20, 512 << 20, 1 << 30, 4 << 30, 64 << 30, 1 << 40} {
		b := divide(total)
		// A log briefly needs twice its budget, and loading needs part of the reserve that deposits
		// leave.
		if used := b.Records + b.Records/(spareDivisor-1) + 2*defaultGroups*int64(b.Log) + b.Heap; used > total {
			t.Errorf("of %d MiB, %d are given away: %+v", total>>20, used>>20, b)
		}
		if total >= 1<<30 && b.Records < total/2 {
			t.Errorf("of %d MiB, records get %d", total>>20, b.Records>>20)
		}
	}
	if b := divide(64 << 20); b.Records != minRecords-minRecords/spareDivisor || b.Log != minLog {
		t.Errorf("a tiny machine: %+v", b)
	}
}

func TestWorkersTakeAtMostHalfOfTheRecordMemory(t *testing.T) {
	slow := func(mib int, retired bool) directory.Field {
		return directory.Field{Protection: directory.Slow, KDF: kdf.Cost{MemoryMiB: mib}, Retired: retired}
	}
	fields := []directory.Field{{}, slow(32, false), slow(8, false), slow(64, true)}
	for limit, want := range map[int64]int64{1 << 30: 2 * 57 << 20, 8 << 20: 4 << 20} {
		cfg := Config{slowWorkers: 2}
		cfg.Memory.Limit = limit
		if got, without := cfg.workerMemory(fields), cfg.workerMemory(fields[:1]); got != want || without != 0 {
			t.Errorf("of %d bytes, workers get %d, and %d without a slow field", limit, got, without)
		}
	}
}
