package peer

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cloakroom"
)

// A node that ends in order answers every call that was sent to it, so no caller
// has to report an unknown outcome.
func TestAnOrderlyEndLeavesNoCallInDoubt(t *testing.T) {
	r := newRig(t, nil)
	a := r.start("a")
	for range 5 {
		b := r.start("b")
		var answered atomic.Int64
		busy := make(chan struct{})
		var callers sync.WaitGroup
		for range 32 {
			callers.Go(func() { // ends when b has
				for {
					_, err := a.Call(t.Context(), "b", 1, []byte("body"))
					if errors.Is(err, cloakroom.ErrOutcomeUnknown) {
						t.Errorf("a call in doubt: %v", err)
					}
					if err != nil {
						return
					}
					if answered.Add(1) == 500 {
						close(busy)
					}
				}
			})
		}
		<-busy
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		b.GoAway(ctx)
		if ctx.Err() != nil {
			t.Error("it took a minute")
		}
		cancel()
		b.Close()
		callers.Wait()
	}
}
