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

// sleep waits until wake is closed or longest has passed. It returns an error if ctx ends or the
// cluster closes first.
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

// waitUntil waits until this node's uptime has reached moment.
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

// The pause between two attempts to find a leader doubles from minBackoff to maxBackoff.
const (
	minBackoff = 2 * time.Millisecond
	maxBackoff = 64 * time.Millisecond
)

// backoff waits before the next attempt, or until one of the channels from [group.watch] is closed.
// It returns an error if ctx ends or the cluster closes.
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
