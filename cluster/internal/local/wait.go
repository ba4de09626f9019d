package local

import (
	"context"
	"time"
)

// Tick counts a tick, and wakes those who wait for it. The owner calls it every TickInterval.
func (lo *Node) Tick() {
	lo.tickCount.Add(1)
	lo.ticks.Notify()
}

// Ticks returns the number of ticks since the start. Setting a clock does not affect it.
func (lo *Node) Ticks() int64 { return lo.tickCount.Load() }

// NextTick returns a channel that the next tick closes.
func (lo *Node) NextTick() <-chan struct{} { return lo.ticks.Wait() }

// AwaitTick waits for the next tick. It returns false when the cluster closes.
func (lo *Node) AwaitTick() bool {
	select {
	case <-lo.ticks.Wait():
		return true
	case <-lo.Ctx.Done():
		return false
	}
}

// Sleep waits until wake is closed or longest has passed. It returns an error if ctx ends or the
// cluster closes first.
func (lo *Node) Sleep(ctx context.Context, wake <-chan struct{}, longest time.Duration) error {
	timer := time.NewTimer(max(longest, time.Millisecond))
	defer timer.Stop()
	select {
	case <-wake:
	case <-timer.C:
	case <-ctx.Done():
		return NotSettled(ctx.Err())
	case <-lo.Ctx.Done():
		return ErrClosing
	}
	return nil
}

// WaitUntil waits until this node's uptime has reached moment.
func (lo *Node) WaitUntil(ctx context.Context, moment time.Duration) error {
	for {
		left := moment - lo.Uptime()
		if left <= 0 {
			return nil
		}
		if err := lo.Sleep(ctx, nil, left); err != nil {
			return err
		}
	}
}

// The pause between two attempts to find a leader doubles from minBackoff to maxBackoff.
const (
	minBackoff = 2 * time.Millisecond
	maxBackoff = 64 * time.Millisecond
)

// Backoff waits before the next attempt, or until one of the channels from [groups.Group.Watch] is closed.
// It returns an error if ctx ends or the cluster closes.
func (lo *Node) Backoff(ctx context.Context, memberChanged, leaderChanged <-chan struct{}, try int) error {
	timer := time.NewTimer(min(minBackoff<<min(try, 10), maxBackoff))
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-memberChanged:
	case <-leaderChanged:
	case <-ctx.Done():
		return ctx.Err()
	case <-lo.Ctx.Done():
		return ErrClosing
	}
	return nil
}

// TickInterval is the length of a tick: how often shard time advances and periodic checks run.
const TickInterval = time.Second

// IdleTimeInterval is how often an idle shard on disk gets a command that advances its time. It is long because each such command
// costs an fsync on every replica.
const IdleTimeInterval = time.Minute
