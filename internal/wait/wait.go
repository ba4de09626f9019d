// Package wait pauses in a way that a context can end.
package wait

import (
	"context"
	"time"
)

// For waits until d has passed. If ctx ends first, it returns the context's error.
func For(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Every calls do at that interval until ctx ends. The first call comes after one interval.
func Every(ctx context.Context, interval time.Duration, do func()) {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			do()
		case <-ctx.Done():
			return
		}
	}
}

// Until reports whether a condition is met within that time, and before ctx ends. It
// checks the condition 50 times a second.
func Until(ctx context.Context, timeout time.Duration, met func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for !met() {
		if For(ctx, 20*time.Millisecond) != nil {
			return false
		}
	}
	return true
}
