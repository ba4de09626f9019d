package client

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"time"
)

// slowCall is how long a call runs before [Config.Slow] is called.
const slowCall = time.Second

// do sends the call until it succeeds, fails for good, or the retries are
// used up. The error matches a sentinel of package cloakroom if the server
// answered, and [context.Canceled] and the like if ctx ended.
func (c *Client) do(ctx context.Context, call *call) (answer *reply, err error) {
	if c.cfg.Slow != nil && !c.reportsProgress(call) {
		defer time.AfterFunc(slowCall, c.cfg.Slow).Stop()
	}
	call.begun = time.Now()
	call.failed = &failedAttempts{}
	call.actor, err = c.actor(ctx)
	if err == nil && call.isRead() {
		answer, err = c.sendRead(ctx, call)
	} else if err == nil {
		answer, err = c.seeOwnWrites(ctx, call)
	}
	if isAnswer(err) {
		c.breaker.answered()
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", call.verb, call.failed.withRefusal(err, call.isRead()))
	}
	return answer, nil
}

func (c *Client) dispatch(ctx context.Context, call *call) (*reply, error) {
	nodes, first := c.route(ctx, call.begun)
	if call.repeat && len(nodes) > 1 && c.cfg.Retries > 0 {
		return c.hedge(ctx, *call, nodes, first)
	}
	return c.sendSequentially(ctx, call, nodes, first)
}

// sendSequentially makes one attempt at a time. It is used for a single address, and for calls
// that must not reach two nodes.
func (c *Client) sendSequentially(ctx context.Context, call *call, nodes ring, to *endpoint) (answer *reply, failure error) {
	for attempt := 0; ; attempt, to = attempt+1, nodes.after(to) {
		var err error
		started, unsent := time.Now(), false
		switch {
		case len(nodes) == 1:
			answer, err = c.send(ctx, to, call)
		case to.ip != "" && attempt+1 < len(nodes):
			answer, unsent, err = c.sendIfConnected(ctx, to, call, min(connectTimeout, c.share(ctx, call, len(nodes), 0)))
		case attempt == 0 && c.retries(len(nodes)) > 0:
			// Only the first attempt has a short deadline for connecting, so that the others
			// keep most of the time on a slow network.
			answer, unsent, err = c.sendIfConnected(ctx, to, call, c.share(ctx, call, len(nodes), 0))
		default:
			answer, unsent, err = c.sendIfConnected(ctx, to, call, c.cfg.Timeout)
		}
		if err == nil {
			if attempt > 0 && !isSlowQueueFull(failure) {
				c.current.Store(to)
			}
			if call.isSmall() {
				c.latency.measure(time.Since(started))
			}
			return answer, nil
		}
		failure = moreTelling(failure, err)
		took := time.Since(started)
		if nodeFailed(ctx, err, took) {
			c.moveOn(to)
			nodes = c.reroute(ctx, call, nodes, to, attempt+1)
		}
		pause, ok := c.backoff(err, call, attempt, len(nodes))
		if c.cfg.Retries < 0 || unsent {
			ok = (unsent || nothingSent(err)) && attempt < c.retries(len(nodes))
		}
		if !ok || !c.hasTime(call, pause+took) || c.cfg.Sleep(ctx, pause) != nil {
			return nil, failure
		}
	}
}

// retries returns the retry limit of a call, given the number of known addresses. Each further address of a name adds a retry.
func (c *Client) retries(nodes int) int { return max(c.cfg.Retries, 0) + nodes - len(c.nodes) }

func nothingSent(err error) bool {
	e, ok := errors.AsType[*UnreachableError](err)
	return ok && e.NothingSent()
}

// moreTelling chooses which error of two attempts to report. A failure to connect or a wrong fingerprint
// must not hide an earlier answer from a node, or the fact that an earlier request may have arrived.
func moreTelling(earlier, later error) error {
	if earlier != nil && !nothingSent(earlier) && (nothingSent(later) || errors.As(later, new(*FingerprintError))) {
		return earlier
	}
	return later
}

var errNoConnection = errors.New("no connection in time")

// sendIfConnected makes one attempt, but gives up if the node accepts no connection within limit. unsent means that no connection
// came about, perhaps because the TLS handshake failed, so even a call that is unsafe to repeat can try another node.
func (c *Client) sendIfConnected(ctx context.Context, to *endpoint, call *call, limit time.Duration) (answer *reply, unsent bool, err error) {
	var dialing, connected atomic.Bool // a transport that reports neither is never interrupted
	attempt, cancel := context.WithCancelCause(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn: func(string) { dialing.Store(true) },
		GotConn: func(httptrace.GotConnInfo) { connected.Store(true) },
	}))
	defer cancel(nil)
	defer time.AfterFunc(limit, func() {
		if dialing.Load() && !connected.Load() {
			cancel(errNoConnection)
		}
	}).Stop()
	answer, err = c.send(attempt, to, call)
	unsent = dialing.Load() && !connected.Load() && ctx.Err() == nil
	if !errors.Is(err, errNoConnection) {
		return answer, unsent, err
	}
	if connected.Load() { // it connected at the last moment, so the request may have been sent
		err = context.DeadlineExceeded
	}
	return nil, unsent, &UnreachableError{Host: to.base.Host, Err: err}
}

// limit returns how long an attempt that begins now may take.
func (c *Client) limit(call *call) time.Duration {
	if call.trial != nil {
		return call.trial.limit
	}
	if c.cfg.Total == 0 {
		return c.cfg.Timeout
	}
	return max(min(c.cfg.Timeout, c.cfg.Total-time.Since(call.begun)), 1)
}

// timeLeft is limit, or the time until the deadline of ctx if that is less.
func (c *Client) timeLeft(ctx context.Context, call *call) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return min(c.limit(call), time.Until(deadline))
	}
	return c.limit(call)
}

// hasTime reports whether at least d of [Config.Total] is left for the call.
func (c *Client) hasTime(call *call, d time.Duration) bool {
	return c.cfg.Total == 0 || time.Since(call.begun)+d <= c.cfg.Total
}

// backoff returns how long to wait before the next attempt, and whether there
// is one. DESIGN.md has the reasons. A node that the call has not yet asked is
// asked without a pause.
func (c *Client) backoff(err error, call *call, attempt, nodes int) (pause time.Duration, ok bool) {
	several := nodes > 1
	repeat := call.repeat
	step := 50 * time.Millisecond << min(max(attempt+1-nodes, 0), 5)
	var silent *UnreachableError
	var p *Problem
	switch {
	case attempt >= c.retries(nodes):
	case call.oneRound && attempt+1 >= nodes:
	case errors.As(err, new(*FingerprintError)): // another address of the name may have the right server
		ok = several
	case errors.As(err, &silent):
		pause, ok = step, several && (repeat || silent.NothingSent())
	case !errors.As(err, &p):
	case p.Status == http.StatusServiceUnavailable && p.RetryAfter > 0:
		pause, ok = p.RetryAfter+c.jitter(step), p.RetryAfter <= c.cfg.Timeout || attempt+1 < nodes
	case p.Status == http.StatusGatewayTimeout:
		pause, ok = step+c.jitter(step), repeat
	case p.Type == "" && (p.Status == http.StatusBadGateway || p.Status == http.StatusServiceUnavailable):
		pause, ok = step, several && repeat // a proxy could not reach its node
	}
	if attempt+1 < nodes {
		pause = 0
	}
	return pause, ok
}

// jitter returns a random part of d, so that clients that failed together do
// not come back together.
func (c *Client) jitter(d time.Duration) time.Duration {
	var b [8]byte
	if _, err := io.ReadFull(c.cfg.Rand, b[:]); err != nil {
		return d
	}
	return time.Duration(binary.LittleEndian.Uint64(b[:]) % uint64(d))
}
