package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"cloakroom/internal/fallback"
)

const (
	briefTime   = time.Second // for the pages between two trials
	slowAttempt = time.Second // an attempt that fails in less time has not made its caller wait
	frozenAfter = time.Second // a process that notices a deadline so late was not running
)

var (
	errNotSent  = fmt.Errorf("no node has answered since a read timed out: %w", context.DeadlineExceeded)
	errCutShort = fmt.Errorf("in an outage, a page waits only %v: %w", briefTime, context.DeadlineExceeded)
)

// sendRead sends a read as far as the breaker allows, and tells the breaker if it fails.
func (c *Client) sendRead(ctx context.Context, call *call) (*reply, error) {
	limit := c.timeLeft(ctx, call)
	admitted := c.breaker.admit(call.begun, limit, fallback.Has(ctx))
	call.oneRound = admitted != sendAsUsual
	switch admitted {
	case sendNothing:
		return nil, c.unreachable(errNotSent)
	case sendBriefly:
		call.brief = true
		ctx, cancel := context.WithTimeoutCause(ctx, briefTime, c.unreachable(errCutShort))
		defer cancel()
		return c.seeOwnWrites(ctx, call)
	case sendAsUsual:
		call.slowWait = c.latency.wait()
	case sendAsTrial:
	}
	call.failed = &failedAttempts{}
	answer, err := c.seeOwnWrites(ctx, call)
	switch {
	case isAnswer(err), call.failed.frozen.Load():
	case errors.Is(ctx.Err(), context.Canceled):
		c.breaker.cancelled(call.begun)
	default:
		c.breaker.failed(call.begun, limit, call.failed.waitedInVain())
	}
	return answer, err
}

func (c *Client) unreachable(cause error) error {
	return &UnreachableError{Host: c.current.Load().base.Host, Err: cause}
}

// isAnswer reports whether a call has succeeded, or has failed for a reason other than an outage.
func isAnswer(err error) bool {
	if p, ok := errors.AsType[*Problem](err); ok {
		return p.Status < http.StatusBadGateway
	}
	return err == nil
}

// isPartialRefusal reports whether a node has sent a 503 that may concern only one shard, budget or actor, or
// the one to which a node without a majority changes later.
func isPartialRefusal(err error) bool {
	p, ok := errors.AsType[*Problem](err)
	return ok && slices.Contains([]string{"unavailable", "budget-unavailable", "overloaded", "directory-stale"}, p.Name())
}

// failedAttempts collects how the attempts of one read have failed. They may run at the same time.
type failedAttempts struct {
	waited  atomic.Bool // one was slow, or ran out of time
	partial atomic.Bool // one got a partial refusal
	frozen  atomic.Bool // one ended long after its deadline
}

// add notes an attempt that could take limit.
func (f *failedAttempts) add(err error, took, limit time.Duration) {
	if took >= min(slowAttempt, limit) {
		f.waited.Store(true)
	}
	if took-limit > frozenAfter {
		f.frozen.Store(true)
	}
	if isPartialRefusal(err) {
		f.partial.Store(true)
	}
}

func (f *failedAttempts) waitedInVain() bool { return f.waited.Load() && !f.partial.Load() }
