package collector

import (
	"runtime"
	"runtime/debug"
	"sync"
	"testing"
	"time"
	"weak"
)

// Objects that are unreachable when Run is called are collected when it returns, also if concurrent callers share a collection.
func TestRunCollectsUnreachableObjectsEvenWithConcurrentCallers(t *testing.T) {
	const callers, times = 8, 20
	var all sync.WaitGroup
	for range callers {
		all.Go(func() {
			for range times {
				dropped := drop()
				Run()
				if dropped.Value() != nil {
					t.Error("an object outlived the rounds that it was unreachable for")
				}
			}
		})
	}
	all.Wait()
}

// Objects that were dropped before a call of Soon are collected, because its collections begin after the last call.
func TestSoonEventuallyCollectsObjectsDroppedBeforeTheCall(t *testing.T) {
	for range 5 {
		gone := make(chan struct{})
		dropWith(func() { close(gone) })
		Soon()
		select {
		case <-gone:
		case <-time.After(time.Minute):
			t.Fatal("what was dropped before Soon is still there after a minute")
		}
	}
}

//go:noinline
func dropWith(end func()) {
	runtime.AddCleanup(new([64]byte), func(end func()) { end() }, end)
}

//go:noinline
func drop() weak.Pointer[[64]byte] { return weak.Make(new([64]byte)) }

func TestReleaseMemoryRunsASecondGCCycleOnlyAfterAnUnrelatedGC(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	cycles.Lock() // another test's Soon may be pending
	defer cycles.Unlock()
	runtime.GC()
	for _, want := range []int64{2, 1, 1} {
		before := finished()
		if ReleaseMemory(0); finished()-before != want {
			t.Errorf("got %d cycles, want %d", finished()-before, want)
		}
	}
}

func TestReleaseMemoryRunsAtMostOncePerPeriod(t *testing.T) {
	dropped := drop()
	ReleaseMemory(0)
	if dropped.Value() != nil {
		t.Error("an object outlived the round")
	}
	first := released.at
	if ReleaseMemory(time.Hour); !released.at.Equal(first) {
		t.Error("got a second round within the period")
	}
}
