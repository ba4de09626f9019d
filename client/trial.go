package client

import (
	"context"
	"fmt"
	"sync"
	"time"
)

const (
	trialStep      = 250 * time.Millisecond // a trial counts its time in such steps, so that a freeze uses up only one
	firstTrialWait = 2 * time.Second        // no page waits for the first trial when it is older
)

// trial is a read that finds out whether an outage is over. Its page waits briefly, and its requests go on.
type trial struct {
	begun    time.Time
	limit    time.Duration // the time of its requests, whatever time its page has
	first    bool          // since the breaker opened
	awaited  bool          // other pages wait for it too
	inHang   bool
	waitOver chan struct{} // closed when the trial has ended, or pages no longer wait for it
}

func (t *trial) isWaitOver() bool {
	select {
	case <-t.waitOver:
		return true
	default:
		return false
	}
}

// await waits for the trial, at most for briefTime. It returns an error if ctx ends first.
func (t *trial) await(ctx context.Context) error {
	select {
	case <-t.waitOver:
		return nil
	case <-time.After(briefTime):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// sendTrial starts the trial t with a page's call, and waits briefly for its outcome.
func (c *Client) sendTrial(ctx context.Context, page *call, t *trial) (*reply, error) {
	wait := c.trialWait(*page, t)
	endWait := sync.OnceFunc(func() { close(t.waitOver) })
	if t.first {
		time.AfterFunc(firstTrialWait, endWait)
	} else {
		time.AfterFunc(wait, endWait)
	}
	background, cancel := context.WithCancel(context.WithoutCancel(ctx))
	call := page.asTrial(t)
	ended := make(chan outcome, 1)
	done := c.background.add(cancel, false)
	// The trial's time ends it, or newer reads, or Close.
	// Close does not wait, because the caller's token function may hang.
	go func() {
		defer done()
		defer cancel()
		ended <- c.runTrial(background, call, wait/2)
		endWait()
	}()
	err := t.await(ctx)
	c.probeWith(ctx, page, t.limit)
	select {
	case o := <-ended:
		return o.answer, o.err
	default:
	}
	forget := context.AfterFunc(c.closing, cancel)
	context.AfterFunc(background, func() { forget() })
	if err != nil {
		return nil, err
	}
	if c.breaker.isOpen() {
		return nil, c.unreachable(fmt.Errorf("%w after %v", context.DeadlineExceeded, wait.Round(time.Millisecond)))
	}
	page.failed = &failedAttempts{}
	return c.sendRead(ctx, page)
}

// runTrial sends the call of a trial after a DNS lookup of at most lookupTime, and tells the breaker how it ends.
func (c *Client) runTrial(ctx context.Context, call *call, lookupTime time.Duration) outcome {
	c.lookUp(ctx, lookupTime)
	answer, err := c.seeOwnWrites(ctx, call)
	if isAnswer(err) {
		c.breaker.answered()
	} else if ctx.Err() == nil { // a cancelled trial does not know whether the nodes hang
		c.breaker.trialFailed(call.trial, call.failed.waitedInVain())
	}
	return outcome{answer: answer, err: err}
}

// trialWait returns how long the page of t waits.
// In a hang that a trial has confirmed, that is as long as a read waits before its second attempt.
func (c *Client) trialWait(page call, t *trial) time.Duration {
	if t.first || !t.inHang {
		return briefTime
	}
	ctx, cancel := context.WithDeadline(context.Background(), t.begun.Add(t.limit))
	defer cancel()
	page.slowWait = c.latency.slowWait()
	return min(c.share(ctx, &page, len(*c.known.Load()), 0), briefTime)
}

// asTrial returns a copy of the call that may outlive its caller.
func (c *call) asTrial(t *trial) *call {
	copied := *c
	copied.trial = t
	copied.oneRound = true
	return &copied
}

// withRunningTimeout is like [context.WithTimeout], but counts the time in steps of trialStep.
// So a process that was frozen still reads the answer that has arrived meanwhile.
func withRunningTimeout(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() { // ends with ctx
		for left := limit; left > 0; left -= trialStep {
			select {
			case <-time.After(min(left, trialStep)):
			case <-ctx.Done():
				return
			}
		}
		cancel(context.DeadlineExceeded)
	}()
	return ctx, func() { cancel(nil) }
}
