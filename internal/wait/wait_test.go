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
