package audittrail

import (
	"context"
	"crypto/rand"
	"slices"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/sysapi"
	"cloakroom/node/audit"
)

const (
	// Together these stay below the 30 s of a call to the operator port.
	lookupTimeout = 3 * time.Second
	searchTimeout = 24 * time.Second

	maxRows          = 100_000
	maxResponseBytes = 16 << 20 // half of what a call between nodes can carry
	// The most bytes of JSON that a row takes, without its field names.
	readingBytes    = 420
	seenPersonBytes = 110
	actionsBytes    = 250 // all actions, in a search by actor
)

// Readers lists the reads of a person, under any of the person's pseudonyms and at any node. It returns
// before ctx ends, and reports every log that it could not search as a gap. It does not check permissions.
func (t *Trail) Readers(ctx context.Context, id cloakroom.Pseudonym, from, to time.Time) sysapi.Readers {
	return t.querySubject(ctx, id, audit.Query{Span: audit.Span{From: from, To: to}})
}

// History is like [Trail.Readers]. It also lists the other calls about the person, and shows
// actors. With an actor, it lists only that actor's reads and calls.
func (t *Trail) History(ctx context.Context, id cloakroom.Pseudonym, q sysapi.ReadersQuery) sysapi.Readers {
	return t.querySubject(ctx, id, audit.Query{Span: audit.Span{From: q.From, To: q.To}, Actor: q.Actor, History: true})
}

func (t *Trail) querySubject(ctx context.Context, id cloakroom.Pseudonym, query audit.Query) sysapi.Readers {
	p, err := t.personOf(ctx, id)
	query.People = p.ids
	q := &request{Query: query, Limit: t.rows(readingBytes)}
	found, c := t.askAll(ctx, q)
	if p.restarted {
		c.addLostLinks(t.cluster.Directory(), t.cluster.AuditState())
	}
	if err == nil && p.gap == "" {
		c.dropGapsBeforePerson(p.ids, t.Nodes())
	}
	if err != nil {
		p.gap = "the person's shard did not answer, so reads under other pseudonyms are missing"
	} else if p.gap == "" && c.Complete {
		searchedTo := query.To
		if query.Actor != "" { // an actor filter hides expiry lines, so expiryGap must search from the start
			searchedTo = time.Unix(0, 0)
		}
		p.gap = t.expiryGap(ctx, &p, found.Reads, searchedTo)
	}
	if p.gap != "" {
		c.gap("", "%s", p.gap)
	}
	if found.More {
		c.gap("", "there are more than %d rows, or too many with an actor: use `audit query` with a shorter time",
			q.Limit)
	}
	if found.MoreCalls {
		c.gap("", "the history is too long: ask for a shorter time")
	}
	return sysapi.Readers{
		Reads:         slices.DeleteFunc(found.Reads, isExpiry),
		History:       found.Calls,
		HistoryGaps:   append([]sysapi.AuditGap{}, c.historyGaps...),
		AuditCoverage: c.AuditCoverage,
	}
}

// rows returns how many rows fit into a response, even if each names all fields.
func (t *Trail) rows(rowBytes int) int {
	for _, f := range t.cluster.Directory().Schema.Fields {
		rowBytes += len(f.Name) + len(`"",`)
	}
	return min(maxRows, maxResponseBytes/rowBytes)
}

// askAll sends a request to all nodes concurrently, and merges the responses. With req.progress, only ctx limits its
// time.
func (t *Trail) askAll(ctx context.Context, req *request) (*response, *coverage) {
	timeout := searchTimeout
	if end, limited := ctx.Deadline(); limited {
		timeout = min(timeout, time.Until(end)/10*9)
		req.JobWithin = max(time.Until(end)/10*8, 1)
	}
	if req.progress != nil {
		req.Job = rand.Text()
	}
	if !req.Query.Changes {
		req.Query.Span = req.Query.WholeHours()
	}
	req.Within = timeout / 10 * 9 // leaves time to send a partial response
	state := t.cluster.AuditState()
	heads := t.cluster.AuditHeads()
	req.Anchors = anchorsOf(heads, state)
	req.Heads = ListHeads(heads, state)
	view := t.cluster.Directory()
	found := newMerger(req)
	c := newCoverage(req)
	var merging sync.Mutex
	var asked sync.WaitGroup
	for _, n := range view.Nodes {
		neverStarted := n.LastIncarnation() == "" && n.Name != t.cfg.Node
		if n.State == directory.Removed || neverStarted {
			continue
		}
		asked.Go(func() { // ends with ctx
			a, err := t.await(ctx, n.Name, req, timeout)
			merging.Lock()
			defer merging.Unlock()
			if err != nil {
				if ctx.Err() == nil {
					t.cfg.Logger.Warn("a node did not answer an audit query", "node", n.Name, "error", err)
				}
				c.addUnanswered(n.Name)
				return
			}
			found.addResponse(a)
			c.add(a.Logs)
			c.changed = c.changed || !a.Unchanged
		})
	}
	asked.Wait()
	if req.Query.Changes {
		for _, gap := range c.historyGaps {
			c.gap(gap.Node, "%s", gap.Detail)
		}
	}
	c.close(view, state)
	return found.response(), c
}
