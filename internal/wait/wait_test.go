package wait_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"cloakroom/internal/wait"
)

func TestTheEarlierOfTimeAndContextEndsTheWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		start := time.Now()
		if err := wait.For(ctx, time.Second); err != nil || time.Since(start) != time.Second {
			t.Errorf("a second took %v: %v", time.Since(start), err)
		}
		if err := wait.For(ctx, time.Hour); !errors.Is(err, context.DeadlineExceeded) || time.Since(start) != time.Minute {
			t.Errorf("the context ended after %v: %v", time.Since(start), err)
		}
	})
}

func TestEveryAndUntilStopWhenTheirContextOrTimeoutEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 3500*time.Millisecond)
		defer cancel()
		calls := 0
		if wait.Every(ctx, time.Second, func() { calls++ }); calls != 3 {
			t.Errorf("got %d calls in 3.5 s", calls)
		}
		due := time.Now().Add(3 * time.Second)
		late := func() bool { return time.Now().After(due) }
		if wait.Until(ctx, time.Hour, late) || wait.Until(t.Context(), time.Second, late) || !wait.Until(t.Context(), time.Hour, late) {
			t.Error("want false when the context or the patience ends first, and then true")
		}
	})
}
