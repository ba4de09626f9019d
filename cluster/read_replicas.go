package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/wire"
)

// leaseAttemptTimeout bounds the first try of a read that any replica may answer: a
// leader that fell silent must not keep it from the others.
const leaseAttemptTimeout = 400 * time.Millisecond

// everywhere reads every part where its leader is, here or by one call for
// each other node, and looks for leaders again until all have answered, the
// rest is down, or ctx ends.
func (r *readOp) readWithRetries(ctx context.Context) {
	for try := 0; r.pending != 0; try++ {
		var memberChanged, leaderChanged <-chan struct{}
		if try > 0 { // nearly always the first try does it, without bells
			memberChanged, leaderChanged = r.watch()
		}
		if r.round(ctx, try) || try == 0 || r.pending == 0 {
			continue
		}
		if over := r.reader.backoff(ctx, memberChanged, leaderChanged, try); over != nil {
			r.fail(r.pending, over)
			return
		}
	}
}

// news returns the bells of the first part that has no answer.
func (r *readOp) watch() (memberChanged, leaderChanged <-chan struct{}) {
	for i := range r.pending.each {
		return r.shards[i].watch()
	}
	return nil, nil
}

// round asks once for every part that has no answer. It returns true if there is more to
// get immediately: the rest of a part, a hint to follow, or another holder of a shard that is down.
func (r *readOp) round(ctx context.Context, try int) bool {
	if r.level == cloakroom.Lease {
		if r.readLeased(r.pending); r.pending == 0 {
			return false
		}
	}
	local, more := r.route(try)
	calls, cancel := ctx, context.CancelFunc(func() {})
	if len(r.calls) > 0 {
		limit := attemptTimeout
		if r.level == cloakroom.Lease && try == 0 {
			limit = leaseAttemptTimeout
		}
		calls, cancel = context.WithTimeout(ctx, limit)
	}
	defer cancel()
	var others sync.WaitGroup
	own := len(r.calls)
	if local == 0 && own > 0 {
		own-- // the last one is called from here
	}
	for _, a := range r.calls[:own] {
		others.Go(func() { a.send(calls, r.reader) }) // ends with calls, at the latest
	}
	for _, a := range r.calls[own:] {
		a.send(calls, r.reader)
	}
	if local != 0 {
		r.readAsLeader(ctx, local)
	}
	others.Wait()
	for _, a := range r.calls {
		more = r.merge(a) || more
	}
	return more
}

// route deals the parts without an answer out: those led here, and one ask for each other
// node. A shard that is down gets one question to each holder that is there, so that it is
// used as soon as it is back, and then fails. probing says that there was such a question.
func (r *readOp) route(try int) (local partSet, probing bool) {
	r.calls = r.calls[:0]
	rt := r.reader.router
	for i := range r.pending.each {
		s := r.shards[i]
		if m, _ := s.lead(); m != nil {
			local |= 1 << i
		} else if r.waitIfDown || !rt.down(s.group) {
			r.add(i, r.nodeFor(i, try))
		} else if node := rt.liveHolder(s.group, int(r.probes[i])); node == "" {
			r.fail(1<<i, errDown)
		} else if probing = true; r.add(i, node) {
			r.probes[i]++
		}
		r.hints[i] = ""
	}
	return local, probing
}

// nodeFor returns the node to ask for part i, or "".
func (r *readOp) nodeFor(i, try int) string {
	rt, s := r.reader.router, r.shards[i]
	if hint := r.hints[i]; hint != "" && hint != rt.cfg.Node {
		return hint
	}
	// A lone part takes one call anyway, and only the leader is sure to have an index.
	if try == 0 && r.level == cloakroom.Lease && r.pending != 1<<i && r.minIndex(i) == 0 {
		if node := rt.source(s); node != "" {
			return node
		}
	}
	return rt.readNode(s.group, try, r.failed)
}

// add puts part i into the ask of a node. It returns false if there is no node, or if the ask
// is full. The next round then takes the part.
func (r *readOp) add(i int, node string) bool {
	if node == "" {
		return false
	}
	s, a, tokens := r.shards[i], r.callFor(node), r.parts[i].Tokens[r.done[i]:]
	if a.left == 0 && len(tokens) > 0 {
		return false
	}
	tokens = tokens[:min(len(tokens), a.left)]
	a.left -= len(tokens)
	a.set |= 1 << i
	p := wire.ReadPart{Group: uint32(s.id), Generation: s.generation.Load(), Index: r.minIndex(i), Tokens: tokens}
	if own := s.member.Load(); own != nil && own.inService() {
		p.Term, p.Replica = own.replica.Term(), own.id
	}
	a.request.Parts = append(a.request.Parts, p)
	return true
}

// ask is what one node is asked in one round, and what it answered.
type readCall struct {
	node    string
	set     partSet
	left    int // tokens that the request may still take
	request wire.ReadRequest
	body    []byte // encoded request, used again
	reply   wire.ReadReply
	err     error
}

// callFor returns the ask of a node.
func (r *readOp) callFor(node string) *readCall {
	for _, a := range r.calls {
		if a.node == node {
			return a
		}
	}
	n := len(r.calls)
	if n == len(r.spare) {
		r.spare = append(r.spare, &readCall{})
	}
	a := r.spare[n]
	r.calls = append(r.calls, a)
	a.node, a.set, a.left, a.err = node, 0, wire.MaxReadTokens, nil
	a.request.Level, a.request.Parts = r.level, a.request.Parts[:0]
	return a
}

// call asks the node.
func (a *readCall) send(ctx context.Context, rd *reader) {
	a.body = a.request.Append(a.body[:0])
	if a.err = rd.net.invoke(ctx, a.node, wire.Read, a.body, &a.reply); a.err != nil {
		a.body = nil // it may still be on its way
	} else if len(a.reply.Parts) != len(a.request.Parts) {
		a.err = fmt.Errorf("%s answered %d parts of %d: %w", a.node, len(a.reply.Parts), len(a.request.Parts), cloakroom.ErrUnavailable)
	}
}

// merge takes an answer into the read and drops what was lent. It returns true if asking
// again immediately may get more.
func (r *readOp) merge(a *readCall) (more bool) {
	defer a.release()
	if a.err != nil {
		r.failed = a.node
		return false
	}
	base := uint32(len(r.dst.Buf))
	r.dst.Buf = append(r.dst.Buf, a.reply.Buf...)
	at, answered, tick := 0, 0, r.reader.tickCount.Load()
	for i := range a.set.each {
		answer := &a.reply.Parts[at]
		at++
		switch answer.Code {
		case wire.OK:
			answered += len(answer.Spans)
			more = r.fill(i, answer.Spans, base) || more
			if r.level == cloakroom.Linearizable {
				r.shards[i].setLeaderHint(a.node)
				r.shards[i].sawLeader(tick)
			} else { // it may be any replica with a lease
				r.shards[i].sawLeader(tick - leaseAge)
			}
		case wire.NotLeader, wire.Unavailable, wire.Starting, wire.Unknown:
			if answer.Hint != "" {
				r.shards[i].sawLeader(tick)
			}
			if r.hints[i] = r.reader.router.nodeOf(answer.Hint); r.hints[i] != "" && r.hints[i] != a.node && r.redirects < maxRedirects {
				more = true
			}
		default:
			r.parts[i].Err = fmt.Errorf("read shard %d: %w", r.parts[i].Shard, answer.Code.Err())
			clear(r.parts[i].Spans)
			r.pending &^= 1 << i
		}
	}
	if more {
		r.redirects++
	}
	// Whoever filled a request or a reply may have left whole parts out.
	full := a.left == 0 || len(a.reply.Buf) > wire.MaxReadBytes-command.MaxRecordBytes
	more = more || answered > 0 && full
	r.dst.Time, r.dst.Schema = max(r.dst.Time, a.reply.Time, uint64(r.reader.agreedTime())), max(r.dst.Schema, a.reply.Schema)
	return more
}

// fill notes the spans of a part's next tokens. It returns true if some are
// left to ask for.
func (r *readOp) fill(i int, spans []command.Span, base uint32) (more bool) {
	p := &r.parts[i]
	to := p.Spans[r.done[i]:]
	if len(spans) > len(to) {
		return false
	}
	for j, s := range spans {
		if s.Len > 0 {
			s.Off += base
		}
		to[j] = s
	}
	r.done[i] += len(spans)
	if r.done[i] == len(p.Tokens) {
		r.pending &^= 1 << i
		return false
	}
	return len(spans) > 0
}

// forget drops what belongs to others.
func (a *readCall) release() {
	clear(a.request.Parts)
	a.reply.Buf = nil
}

// reach asks the leader of every shard for an answer. It returns those that
// had none when ctx ended.
func (rd *reader) probeShards(ctx context.Context, shards []*shard) (silent []*shard, err error) {
	parts := make([]Part, len(shards))
	for i, s := range shards {
		parts[i].Shard = s.shard
	}
	r := rd.reads.get()
	defer rd.reads.put(r)
	r.init(rd, &shards, cloakroom.Linearizable, parts, &command.Records{})
	r.waitIfDown = true
	r.readWithRetries(ctx)
	for i := range parts {
		if parts[i].Err != nil {
			silent, err = append(silent, shards[i]), errors.Join(err, parts[i].Err)
		}
	}
	return silent, err
}
