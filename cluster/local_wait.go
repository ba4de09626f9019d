package cluster

import (
	"context"
	"time"
)

// awaitTick waits for the next tick. It returns false when the cluster closes.
func (lo *local) awaitTick() bool {
	select {
	case <-lo.ticks.Wait():
		return true
	case <-lo.ctx.Done():
		return false
	}
}

// rest waits for a bell, and no longer than that.
func (lo *local) sleep(ctx context.Context, wake <-chan struct{}, longest time.Duration) error {
	timer := time.NewTimer(max(longest, time.Millisecond))
	defer timer.Stop()
	select {
	case <-wake:
	case <-timer.C:
	case <-ctx.Done():
		return notSettled(ctx.Err())
	case <-lo.ctx.Done():
		return errClosing
	}
	return nil
}

// waitUntil waits until a moment of this node's uptime.
func (lo *local) waitUntil(ctx context.Context, moment time.Duration) error {
	for {
		left := moment - lo.uptime()
		if left <= 0 {
			return nil
		}
		if err := lo.sleep(ctx, nil, left); err != nil {
			return err
		}
	}
}

// The pauses between two looks for a leader grow from the first to the last.
// They end early when the local replica has news.
const (
	minBackoff = 2 * time.Millisecond
	maxBackoff = 64 * time.Millisecond
)

// pause waits a little before the next look. It returns why there should be
// none.
func (lo *local) backoff(ctx context.Context, memberChanged, leaderChanged <-chan struct{}, try int) error {
	timer := time.NewTimer(min(minBackoff<<min(try, 10), maxBackoff))
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-memberChanged:
	case <-leaderChanged:
	case <-ctx.Done():
		return ctx.Err()
	case <-lo.ctx.Done():
		return errClosing
	}
	return nil
}
