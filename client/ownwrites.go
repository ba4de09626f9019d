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
	// rememberWrites is how long a node may still serve the old value: its read lease, plus a margin for clock drift.
	rememberWrites = 3500 * time.Millisecond
	// maxWritten bounds the entries of ownWrites.newer, and so of ownWrites.older.
	maxWritten = 10_000

	indexHeader       = "Cloakroom-Index"
	consistencyHeader = "Cloakroom-Consistency"
)

// pending represents writes that a node may not have applied before the time until.
type pending struct {
	index string // the index that a read must wait for; "": none covers all the writes, so the read must be linearizable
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

// ownWrites remembers this client's writes for one read lease, so that its reads can wait for them. DESIGN.md has the rules.
type ownWrites struct {
	mu           sync.Mutex
	newer, older map[cloakroom.Pseudonym]pending
	rotate       time.Time // when add may drop older, which has expired by then, and move newer there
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

// needed reports whether the call must see a recent write. index is the one to wait for, or "" if the read must be linearizable.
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
	if !ok || call.headerValue(consistencyHeader) == "linearizable" {
		return c.dispatch(ctx, call)
	}
	if after := call.headerValue(indexHeader); index != "" && (after == "" || after == index) {
		answer, err := c.dispatch(ctx, call.with(indexHeader, index))
		// If the node refuses the index, as after the cluster was replaced, fall back to a linearizable read.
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

// with returns a copy of the call in which the header has this value.
func (c *call) with(name, value string) *call {
	copied := *c
	others := slices.DeleteFunc(slices.Clone(c.header), func(h [2]string) bool { return h[0] == name })
	copied.header = append(others, [2]string{name, value})
	return &copied
}
