package wait_test

import (
	"testing"
	"testing/synctest"
	"time"

	"cloakroom/internal/wait"
)

func TestAHungLookUpIsNotRepeatedAndDelaysOnlyItsFirstCallers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var latest wait.Latest[int]
		if got := latest.Get(func() int { return 1 }); got != 1 {
			t.Errorf("got %d, want 1", got)
		}

		over := make(chan struct{})
		calls := 0
		hang := func() int {
			calls++
			<-over
			return 2
		}
		began := time.Now()
		for range 600 {
			if got := latest.Get(hang); got != 1 {
				t.Fatalf("during the hang, got %d, want 1", got)
			}
		}
		waited := time.Since(began)
		close(over)
		synctest.Wait()
		if calls != 1 || waited != time.Second {
			t.Errorf("got %d look-ups and a wait of %v, want one of a second", calls, waited)
		}

		if got := latest.Get(func() int { return 3 }); got != 3 {
			t.Errorf("after the hang, got %d, want 3", got)
		}
	})
}
