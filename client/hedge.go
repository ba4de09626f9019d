package client

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"time"
)

// hedged is the state of a call that is safe to repeat and may run on several nodes at once.
// When a node has used up its share of the time, the next is asked too, and the
// first answer wins. So a vanished node costs one share, and a slow one can
// still answer.
type hedged struct {
	client   *Client
	call     call
	outcomes chan outcome
	overdue  *time.Timer // fires when the latest attempt has had its share
	latest   *endpoint
	busy     []*endpoint // nodes with a running attempt; each sends one outcome
	attempts int
	stay     bool // a node has only had a full slow queue, so later calls do not follow this one
}

// outcome is how one attempt ended.
type outcome struct {
	from   *endpoint
	answer *reply
	err    error
	took   time.Duration
	unsent bool // the call ended during the pause before this attempt
}

// hedge runs a [hedged] call. All its attempts have ended when it returns.
func (c *Client) hedge(ctx context.Context, call call) (*reply, error) {
	ctx, cancel := context.WithCancel(ctx)
	h := &hedged{client: c, call: call, outcomes: make(chan outcome), overdue: time.NewTimer(c.cfg.Timeout)}
	defer func() {
		cancel()
		h.overdue.Stop()
		for range h.busy {
			<-h.outcomes
		}
	}()
	h.start(ctx, c.current.Load(), 0)
	var err error
	for len(h.busy) > 0 {
		select {
		case <-h.overdue.C:
			if h.attempts <= c.cfg.Retries && ctx.Err() == nil && c.hasTime(&h.call, 1) {
				c.moveOn(h.latest)
				h.start(ctx, h.latest.next, 0)
			}
		case o := <-h.outcomes:
			h.busy = slices.DeleteFunc(h.busy, func(e *endpoint) bool { return e == o.from })
			if o.unsent {
				continue
			}
			if err = o.err; h.settle(ctx, o) {
				return o.answer, err
			}
		}
	}
	return nil, err
}

// start begins an attempt after pause, at the node to or else the next idle one in the ring.
// At least one node must be idle.
func (h *hedged) start(ctx context.Context, to *endpoint, pause time.Duration) {
	c := h.client
	for slices.Contains(h.busy, to) {
		to = to.next
	}
	h.overdue.Stop()
	// If the share is the whole Timeout, the next attempt starts when this one times out.
	if share := c.share(ctx, &h.call, len(h.busy)); len(h.busy)+1 < len(c.nodes) && share < c.cfg.Timeout {
		h.overdue.Reset(pause + share)
	}
	h.latest, h.busy = to, append(h.busy, to)
	h.attempts++
	go h.attempt(ctx, to, pause) // hedge cancels it and waits for its outcome
}

func (h *hedged) attempt(ctx context.Context, to *endpoint, pause time.Duration) {
	if pause > 0 && h.client.cfg.Sleep(ctx, pause) != nil {
		h.outcomes <- outcome{from: to, unsent: true}
		return
	}
	started := time.Now()
	answer, err := h.client.send(ctx, to, &h.call)
	h.outcomes <- outcome{from: to, answer: answer, err: err, took: time.Since(started)}
}

// settle reports whether an outcome ends the call. If not, it starts a retry
// where one is allowed.
func (h *hedged) settle(ctx context.Context, o outcome) (done bool) {
	c := h.client
	if o.err == nil {
		if h.attempts > 1 && !h.stay {
			c.current.Store(o.from)
		}
		if h.call.page {
			c.notePage(o.took)
		}
		return true
	}
	h.stay = h.stay || isSlowQueueFull(o.err)
	if o.from == h.latest && nodeFailed(ctx, o.err, o.took) { // the client moved on from earlier nodes when they were overdue
		c.moveOn(o.from)
	}
	if ctx.Err() != nil || isFinal(o.err) || !c.ownTimeout && o.took >= c.cfg.Timeout {
		return true
	}
	if o.from != h.latest && slices.Contains(h.busy, h.latest) && len(h.busy)+1 < len(c.nodes) {
		return false // a later attempt is running, and still within its share
	}
	h.overdue.Stop()
	if pause, ok := c.backoff(o.err, true, h.attempts-1); ok && c.hasTime(&h.call, pause+o.took) {
		h.start(ctx, h.latest.next, pause)
	}
	return false
}

// isFinal reports whether err is about the request, so that every node would answer the same.
func isFinal(err error) bool {
	p, ok := errors.AsType[*Problem](err)
	return ok && p.Status < http.StatusInternalServerError && p.Status != http.StatusTooManyRequests
}
