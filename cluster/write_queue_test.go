package cluster

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyTheQueueOfABusyShardWaitsBrieflyForAnotherWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(1 << 20)
		check := func(name string, busy, want bool, wait time.Duration) {
			start := time.Now()
			if got := q.staysEmpty(busy); got != want || time.Since(start) != wait {
				t.Errorf("%s: got %v after %v, want %v after %v", name, got, time.Since(start), want, wait)
			}
		}
		check("a lone writer", false, true, 0)
		check("no further write", true, true, busyWait)
		time.AfterFunc(busyWait/2, func() { q.push(&proposal{items: []byte{1}, ends: []int{1}}) })
		check("another write", true, false, busyWait/2)
		if !q.await() {
			t.Error("the batcher misses the write")
		}
	})
}
