package client

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"cloakroom"
)

const (
	// rememberWrites is a node's read lease, and a margin for clocks that run at different rates.
	rememberWrites = 3500 * time.Millisecond
	// maxWritten bounds each of the two maps of [ownWrites].
	maxWritten = 10_000

	indexHeader       = "Cloakroom-Index"
	consistencyHeader = "Cloakroom-Consistency"
)

// pending represents writes that a node may not have applied before the time until.
type pending struct {
	index string // "": only a linearizable read sees them all
	until time.Time
}

// merge returns a pending that covers both p and other at the time now.
func (p pending) merge(other pending, now time.Time) pending {
	switch {
	case !other.until.After(now):
		return p
	case p.until.After(now) && p.index != other.index:
		other.index = ""
	}
	return other
}

// ownWrites remembers this client's writes for one lease. DESIGN.md has the rules.
type ownWrites struct {
	mu           sync.Mutex
	newer, older map[cloakroom.Pseudonym]pending
	rotate       time.Time // from this time on, every entry of older has expired
	all          pending   // covers all writes
	overflow     pending   // covers the writes that did not fit into newer
}

// add remembers a write. index is "" if its outcome is unknown.
func (w *ownWrites) add(id cloakroom.Pseudonym, index string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	write := pending{index, now.Add(rememberWrites)}
	if !now.Before(w.rotate) {
		w.newer, w.older, w.rotate = map[cloakroom.Pseudonym]pending{}, w.newer, write.until
	}
	w.all = w.all.merge(write, now)
	if len(w.newer) < maxWritten {
		w.newer[id] = w.newer[id].merge(write, now)
	} else {
		w.overflow = pending{until: write.until}
	}
}

// needed reports whether the call must wait for a write, and returns the index that covers it, if one does.
func (w *ownWrites) needed(call *call) (index string, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now, need := time.Now(), w.all
	if need.until.After(now) && !call.aboutAll {
		need = w.overflow
		for _, id := range call.about {
			need = need.merge(w.older[id], now).merge(w.newer[id], now)
		}
	}
	return need.index, need.until.After(now)
}

// seeOwnWrites sends a call so that it sees this client's recent writes of the people whom it is about.
func (c *Client) seeOwnWrites(ctx context.Context, call *call) (*reply, error) {
	if len(call.about) == 0 && !call.aboutAll {
		return c.dispatch(ctx, call)
	}
	index, ok := c.writes.needed(call)
	if !ok || call.headerValue(consistencyHeader) != "" {
		return c.dispatch(ctx, call)
	}
	if after := call.headerValue(indexHeader); index != "" && (after == "" || after == index) {
		answer, err := c.dispatch(ctx, call.with(indexHeader, index))
		// A cluster that has replaced ours does not know the index.
		if p, ok := errors.AsType[*Problem](err); !ok || !strings.Contains(p.Detail, indexHeader) {
			return answer, err
		}
	}
	return c.dispatch(ctx, call.with(consistencyHeader, "linearizable"))
}

func (c *call) headerValue(name string) string {
	for _, h := range c.header {
		if h[0] == name {
			return h[1]
		}
	}
	return ""
}

// with returns a copy of the call with one more header.
func (c *call) with(name, value string) *call {
	copied := *c
	copied.header = append(slices.Clip(c.header), [2]string{name, value})
	return &copied
}
