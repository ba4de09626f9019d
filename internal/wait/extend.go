package wait

import (
	"context"
	"time"
)

// WithExtensions returns a context that is cancelled after timeout, unless extend then returns true. That grants another
// timeout, and so on. It suits work that may be slow, and that a retry would only begin again. extend runs in another goroutine.
func WithExtensions(ctx context.Context, timeout time.Duration, extend func() bool) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(timeout, func() { // ends with ctx
		defer cancel(context.DeadlineExceeded)
		for extend() {
			if For(ctx, timeout) != nil {
				return
			}
		}
	})
	return ctx, func() {
		timer.Stop()
		cancel(nil)
	}
}
