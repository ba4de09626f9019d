package node

import (
	"testing"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/placement"
	"cloakroom/internal/kdf"
)

// totals are sizes of the memory that a node divides, from 160 MiB to a TiB.
func totals() (list []int64) {
	for total := int64(160 << 20); total < 1<<40; total += total / 7 {
		list = append(list, total)
	}
	return list
}

func TestMemoryBudgetsFitTheMachine(t *testing.T) {
	for _, total := range totals() {
		b := divide(total)
		logs := 2 * defaultGroups * int64(b.Log)
		if used := b.limits(0, false).all + logs + b.Heap; used > total {
			t.Errorf("with logs in memory, %d MiB of %d are given away", used>>20, total>>20)
		}
		records := b.limits(0, true).all
		if used := records + b.heapLimit(records); used > total {
			t.Errorf("with logs on disk, %d MiB of %d are given away", used>>20, total>>20)
		}
	}
	if b := divide(64 << 20); b.Records != minRecords-minRecords/6 || b.Log != minLog {
		t.Errorf("a tiny machine: %+v", b)
	}
}

// Release 0.9.0 gave the heap a quarter and the logs an eighth, and deposits left a sixth of the rest free.
func TestDefaultMemoryLimitsAreNeverBelowThoseOfTheEarlierRelease(t *testing.T) {
	for _, total := range totals() {
		heap := max(total/4, 64<<20)
		records := total - heap - 34*min(max(total/8/34, 1<<20), 64<<20)
		b := divide(total)
		for _, live := range []int64{0, 300 << 20, total} {
			for _, logsOnDisk := range []bool{true, false} {
				if got := b.limits(live, logsOnDisk); got.all < records || got.deposits < records-records/6 || got.deposits > got.all {
					t.Errorf("of %d MiB, with %d MiB on the heap, records get %+v, and got %d", total>>20, live>>20, got, records)
				}
			}
		}
		if got := b.heapLimit(records); got < heap {
			t.Errorf("of %d MiB, the heap gets %d beside as many records as before, and got %d", total>>20, got, heap)
		}
	}
}

func TestAMachineOfTheAdvisedSizeHoldsItsRecords(t *testing.T) {
	for _, records := range totals() {
		b := budgetWithin(uint64(MachineFor(records)), noLimit, noLimit)
		if b.Records < records {
			t.Errorf("a machine of %d MiB holds %d MiB, not %d", b.There>>20, b.Records>>20, records>>20)
		}
	}
	const tenMillionPeople = 4608 << 20
	b := budgetWithin(tenMillionPeople*5/2, noLimit, noLimit)
	if usable := b.Records - placement.Reserve(b.Records, defaultShards); usable < tenMillionPeople {
		t.Errorf("2.5 times the records leave %d MiB for deposits", usable>>20)
	}
}

// With a higher limit than can be locked, a node would refuse to start, or stop locking its records.
func TestTheRecordLimitIsCappedAtLockableMemoryIfTheOldDefaultFitsIt(t *testing.T) {
	const gib = 1 << 30
	for lockable, want := range map[int64]int64{0: 7.5 * gib, 4 * gib: 7.5 * gib, 6 * gib: 6 * gib, 9 * gib: 7.5 * gib} {
		b := divide(8 * gib)
		b.keepLockable(lockable)
		if got := b.limits(0, true).all; got != want {
			t.Errorf("with %d MiB lockable, records get %d MiB, want %d", lockable>>20, got>>20, want>>20)
		}
	}
}

func TestWorkersTakeAtMostHalfOfTheRecordMemory(t *testing.T) {
	slow := func(mib int, retired bool) directory.Field {
		return directory.Field{Protection: directory.Slow, KDF: kdf.Cost{MemoryMiB: mib}, Retired: retired}
	}
	fields := []directory.Field{{}, slow(32, false), slow(8, false), slow(64, true)}
	for limit, want := range map[int64]int64{1 << 30: 2 * 57 << 20, 8 << 20: 4 << 20} {
		cfg := Config{slowWorkers: 2}
		if got, without := cfg.workerMemory(fields, limit), cfg.workerMemory(fields[:1], limit); got != want || without != 0 {
			t.Errorf("of %d bytes, workers get %d, and %d without a slow field", limit, got, without)
		}
	}
}
