package client

import (
	"context"
	"time"

	"cloakroom/internal/fallback"
)

// A probe repeats a read in the background. No page waits for it, and only an answer changes the breaker.

const probeEvery = time.Second

// planEarlyProbe sends a probe if a page, or any read of slow nodes, becomes overdue. No page could wait for a slow answer
// to a trial. It returns the timer for that, or nil.
func (c *Client) planEarlyProbe(ctx context.Context, read *call, limit time.Duration) *time.Timer {
	slowWait := c.latency.slowWait()
	overdue := max(limit-openAfter, slowWait/4*3, briefTime)
	wanted := fallback.Has(ctx) || slowWait > briefTime
	if !wanted || overdue >= limit || !read.isSmall() || c.cfg.Retries < 0 {
		return nil
	}
	probe := read.asTrial(&trial{limit: limit})
	return time.AfterFunc(overdue, func() {
		if c.breaker.admitEarlyProbe() {
			c.sendProbe(ctx, *probe)
		}
	})
}

// probeWith repeats a page's read each second while the breaker is open, in place of an earlier page's.
func (c *Client) probeWith(ctx context.Context, page *call, limit time.Duration) {
	if !fallback.Has(ctx) || c.cfg.Retries < 0 {
		return
	}
	probe := page.asTrial(&trial{limit: limit})
	if c.breaker.setProbe(func() { c.sendProbe(ctx, *probe) }) {
		time.AfterFunc(probeEvery/2, c.repeatProbe)
	}
}

func (c *Client) repeatProbe() {
	if send := c.breaker.nextProbe(); send != nil && c.closing.Err() == nil {
		time.AfterFunc(probeEvery, c.repeatProbe)
		send()
	}
}

// sendProbe returns when the time of the probe is over, when newer reads need its place, or at Close.
// It uses only the values of ctx.
func (c *Client) sendProbe(ctx context.Context, probe call) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(c.closing, cancel)()
	done := c.background.add(cancel, true)
	defer done()
	probe.begun = time.Now()
	probe.failed = &failedAttempts{}
	c.lookUp(ctx, briefTime/2)
	if _, err := c.seeOwnWrites(ctx, probe.asTrial(probe.trial)); isAnswer(err) {
		c.breaker.answered()
	}
}
