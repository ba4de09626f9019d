package client

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"
)

const (
	// A resolve of up to pageIDs ids is treated as a web page that somebody is waiting for. Its node has the
	// time pageShare to answer before the client also asks the next node.
	pageIDs   = 200
	pageShare = 300 * time.Millisecond
)

// endpoint is one address of the cluster.
type endpoint struct {
	base      *url.URL
	ip        string // one address of the name in base; "" leaves the choice to the transport
	transport http.RoundTripper
	rank      float64 // the client prefers the lowest; random, so that clients spread
}

func (e *endpoint) closeIdle() {
	if t, ok := e.transport.(interface{ CloseIdleConnections() }); ok {
		t.CloseIdleConnections()
	}
}

// ring holds endpoints in the order in which a call asks them. It is never empty, and never modified.
type ring []*endpoint

// after returns the endpoint that follows e, or the first if e is not in the ring.
func (r ring) after(e *endpoint) *endpoint { return r[(slices.Index(r, e)+1)%len(r)] }

// moveOn makes new calls start at the node after e, unless another call has moved on already.
func (c *Client) moveOn(e *endpoint) { c.current.CompareAndSwap(e, c.known.Load().after(e)) }

// nodeFailed reports whether an attempt's error is a reason to move on to the next node.
// A caller that cancels early says nothing about the node.
func nodeFailed(ctx context.Context, err error, took time.Duration) bool {
	if p, ok := errors.AsType[*Problem](err); ok {
		return p.Status >= http.StatusInternalServerError && !isSlowQueueFull(err)
	}
	return !errors.Is(ctx.Err(), context.Canceled) || took >= pageShare
}

// isSlowQueueFull reports whether a node has refused a call because too many values of slow fields wait for their key derivation.
// That call may try another node, but later calls stay with this one. Otherwise all clients would end up at the same node.
func isSlowQueueFull(err error) bool {
	p, ok := errors.AsType[*Problem](err)
	return ok && p.Name() == "overloaded" && strings.Contains(p.Detail, "slow values")
}

// share returns how long the call waits for one node before it also asks the next. It divides
// the remaining time among the nodes that are not yet working on the call. busy is the number of
// nodes that are. A read waits longer if the last one was slow, because asking more nodes adds to their load.
// It always leaves a fifth of its time for the next node.
func (c *Client) share(ctx context.Context, call *call, all, busy int) time.Duration {
	share, nodes := c.cfg.Timeout, time.Duration(all-busy)
	if !c.ownTimeout {
		share /= time.Duration(all)
		if call.page {
			share = min(share, pageShare)
		}
	}
	if deadline, ok := ctx.Deadline(); ok {
		share = min(share, time.Until(deadline)/nodes)
	}
	if c.cfg.Total > 0 {
		share = min(share, (c.cfg.Total-time.Since(call.begun))/nodes)
	}
	if c.ownTimeout {
		return share
	}
	return max(share, min(call.slowWait, c.timeLeft(ctx, call)/5*4))
}
