package client

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom/internal/fallback"
	"cloakroom/internal/wait"
)

const (
	probeEvery    = time.Second
	hangProbeTime = 6 * time.Second // longer than probeEvery, so that a slow node can answer
	shortDeadline = 2 * time.Second // a context with no more time than this only starts the probes
	quickRefusal  = time.Second     // a node that refuses a read in less time does not hang
)

var errHang = fmt.Errorf("no node has answered since a read timed out: %w", context.DeadlineExceeded)

// hang finds out whether all nodes hang, so that Names need not wait for them. DESIGN.md has the reasons.
type hang struct {
	suspected        atomic.Pointer[time.Time] // when the probes began; nil once a node has answered
	lastSuspected    atomic.Pointer[time.Time] // the same, but it stays
	timedOut, closed atomic.Bool
	probing          task
}

// confirmed reports whether a read that can wait for limit would wait in vain. The probes must have found no node for
// a second. Unless a read has timed out, they must have found none for limit more.
func (h *hang) confirmed(limit time.Duration) bool {
	since := h.suspected.Load()
	if since == nil || h.closed.Load() {
		return false
	}
	if h.timedOut.Load() {
		return time.Since(*since) >= probeEvery
	}
	return time.Since(*since)-probeEvery >= limit
}

// noteAnswer ends the suspicion, unless the answer leaves open whether the node makes reads wait in vain.
func (h *hang) noteAnswer(call *call, status int, took time.Duration) {
	refusedAtOnce := call.isRead() && status == http.StatusServiceUnavailable && took < quickRefusal
	if status < http.StatusInternalServerError || refusedAtOnce {
		h.suspected.Store(nil)
	}
}

// watchRead sends a read, and notes how it went. It starts the probes after half of the read's time,
// or after three seconds.
func (c *Client) watchRead(ctx context.Context, call *call) (*reply, error) {
	limit := c.limit(call)
	short := false
	if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) < limit {
		limit = time.Until(deadline)
		short = limit <= shortDeadline
	}
	if c.hang.confirmed(limit) && fallback.Has(ctx) {
		return nil, c.giveUp()
	}
	call.minShare = c.history.begin()
	call.oneRound = c.history.inOutage() && fallback.Has(ctx)
	defer time.AfterFunc(min(limit, hangProbeTime)/2, c.suspect).Stop()
	answer, err := c.seeOwnWrites(ctx, call)
	if err == nil {
		c.history.end(call.begun, true)
	} else if isOutage(ctx, err) {
		c.noteFailure(ctx, call, err, short)
	}
	return answer, err
}

// noteFailure notes a read that no node has served. short says that its caller's deadline was short.
func (c *Client) noteFailure(ctx context.Context, call *call, err error, short bool) {
	c.history.end(call.begun, false)
	suspected := c.hang.suspected.Load() != nil
	if !suspected && call.isSmall() {
		c.history.measure(time.Since(call.begun))
	}
	if short {
		return
	}
	if suspected || isTimeout(ctx, err) {
		c.suspect()
		c.hang.timedOut.Store(true)
	}
}

// isOutage tells a failure of the nodes or the network from a refusal of the request, and from a caller that has left.
func isOutage(ctx context.Context, err error) bool {
	if p, ok := errors.AsType[*Problem](err); ok {
		return p.Status >= http.StatusBadGateway
	}
	return errors.As(err, new(*UnreachableError)) || isTimeout(ctx, err)
}

func isTimeout(ctx context.Context, err error) bool {
	if e, ok := errors.AsType[net.Error](err); ok && e.Timeout() {
		return true
	}
	return errors.Is(ctx.Err(), context.DeadlineExceeded)
}

// suspect starts the probes, unless they run or began within the last second.
func (c *Client) suspect() {
	if last := c.hang.lastSuspected.Load(); last != nil && time.Since(*last) <= probeEvery {
		return
	}
	now := new(time.Now())
	if c.hang.suspected.CompareAndSwap(nil, now) {
		c.hang.lastSuspected.Store(now)
		c.hang.timedOut.Store(false)
	}
	c.hang.probing.start(c.probe)
}

// probe asks every address each second, until [hang.noteAnswer] ends the suspicion.
func (c *Client) probe(ctx context.Context) {
	var probes sync.WaitGroup
	defer probes.Wait()
	ctx, stop := context.WithCancel(context.WithValue(ctx, fixedTokenKey{}, Token{}))
	defer stop()
	for err := ctx.Err(); err == nil && c.hang.suspected.Load() != nil && !c.hang.closed.Load(); err = wait.For(ctx, probeEvery) {
		c.lookUp(ctx, 0)
		for _, e := range *c.known.Load() {
			probes.Go(func() { // ends with ctx
				ctx, cancel := context.WithTimeout(ctx, hangProbeTime)
				defer cancel()
				if resp, err := c.open(ctx, e, &call{method: http.MethodGet, path: "/readyz"}, nil); err == nil {
					resp.Body.Close()
				}
			})
		}
	}
}

// giveUp returns the error of a call that shows labels instead of waiting for nodes that hang.
func (c *Client) giveUp() error {
	c.hang.probing.start(c.probe) // in case the suspicion came just as an earlier run ended
	return &UnreachableError{Host: c.current.Load().base.Host, Err: errHang}
}
