package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/internal/network"
	"cloakroom/cluster/wire"
)

// leaseAttemptTimeout limits the first attempt of a read that any replica may answer, so that a
// silent node leaves time to ask the others.
const leaseAttemptTimeout = 400 * time.Millisecond

// readWithRetries reads every part, locally or with one call to each other node. It retries until
// every part is answered or its shard is down, or until ctx ends.
func (r *readOp) readWithRetries(ctx context.Context) {
	for try := 0; r.pending != 0; try++ {
		if r.reachedLimit() {
			r.dst.Cut = true
			return
		}
		var memberChanged, leaderChanged <-chan struct{}
		if try > 0 { // the first attempt nearly always succeeds, and needs no channels
			memberChanged, leaderChanged = r.watch()
		}
		retryNow := r.round(ctx, try)
		if retryNow || try == 0 || r.pending == 0 {
			continue
		}
		if over := r.reader.local.Backoff(ctx, memberChanged, leaderChanged, try); over != nil {
			r.fail(r.pending, over)
			return
		}
	}
}

// reachedLimit reports whether the read has a limit, and has left out records for it or exceeded it.
func (r *readOp) reachedLimit() bool {
	if r.limit <= 0 {
		return false
	}
	return r.dst.Cut || len(r.dst.Buf) > r.limit
}

// watch returns channels that are closed when the local replica or the leader of the first pending part's shard
// changes.
func (r *readOp) watch() (memberChanged, leaderChanged <-chan struct{}) {
	for i := range r.pending.each {
		return r.shards[i].Watch()
	}
	return nil, nil
}

// round makes one attempt for every pending part. It returns true if another round should follow
// immediately: for the rest of a part, a leader hint, or the next replica of a shard that is down.
func (r *readOp) round(ctx context.Context, try int) bool {
	if r.consistency == cloakroom.Lease {
		r.readLeased(r.pending)
		if r.pending == 0 || r.dst.Cut {
			return false
		}
	}
	here, more := r.route(try)
	callCtx := ctx
	cancel := func() {}
	if len(r.calls) > 0 {
		limit := local.AttemptTimeout
		if r.consistency == cloakroom.Lease && try == 0 {
			limit = leaseAttemptTimeout
		}
		callCtx, cancel = context.WithTimeout(ctx, limit)
	}
	defer cancel()
	var others sync.WaitGroup
	background := len(r.calls) // how many calls get their own goroutine
	if here == 0 && background > 0 {
		background-- // this goroutine makes the last call itself
	}
	for _, call := range r.calls[:background] {
		others.Go(func() { call.send(callCtx, r.reader) }) // ends with callCtx, at the latest
	}
	for _, call := range r.calls[background:] {
		call.send(callCtx, r.reader)
	}
	if here != 0 {
		r.readAsLeader(ctx, here)
	}
	others.Wait()
	for _, call := range r.calls {
		if r.merge(call) {
			more = true
		}
	}
	return more
}

// route splits the pending parts into those that this node leads, which it returns, and one
// readCall for each other node. For a shard that is down, each live replica is asked once before
// the part fails, so that the shard is used as soon as it is back. probing reports such a call.
func (r *readOp) route(try int) (here partSet, probing bool) {
	r.calls = r.calls[:0]
	rt := r.reader.router
	for i := range r.pending.each {
		s := r.shards[i]
		if m, _ := s.Lead(); m != nil {
			here |= 1 << i
		} else if r.waitIfDown || !rt.Down(s.Group) {
			r.add(i, r.nodeFor(i, try))
		} else if node := rt.LiveHolder(s.Group, int(r.probes[i])); node == "" {
			r.fail(1<<i, errDown)
		} else {
			probing = true
			if r.add(i, node) {
				r.probes[i]++
			}
		}
		r.hints[i] = ""
	}
	return here, probing
}

// nodeFor returns the node to ask for part i, or "".
func (r *readOp) nodeFor(i, try int) string {
	if hint := r.hints[i]; hint != "" && hint != r.reader.local.Name {
		return hint
	}
	return r.reader.router.NodeFor(r.shards[i], network.Attempt{
		Try:         try,
		Consistency: r.consistency,
		MinIndex:    r.minIndex(i),
		OnlyShard:   r.pending == 1<<i,
		Failed:      r.failed,
	})
}

// add adds part i to the call to node. It returns false if node is "" or the call is full. The part then waits for the
// next round. The request also carries the ID and Raft term of this node's own replica. If that replica and the leader
// are a majority, they show that no newer leader exists, which saves the leader a round of asking the voters
// ([network.Vote]).
func (r *readOp) add(i int, node string) bool {
	if node == "" {
		return false
	}
	s := r.shards[i]
	call := r.callFor(node)
	tokens := r.parts[i].Tokens[r.done[i]:]
	if call.left == 0 && len(tokens) > 0 {
		return false
	}
	tokens = tokens[:min(len(tokens), call.left)]
	call.left -= len(tokens)
	call.set |= 1 << i
	p := wire.ReadPart{Group: uint32(s.ID), Generation: s.Generation.Load(), Index: r.minIndex(i), Tokens: tokens}
	if r.consistency == cloakroom.Lease {
		p.Index = max(p.Index, r.ownIndex(i, 0)) // a replica that lacks it names the leader
	}
	if own := s.Member(); own != nil && own.InService() {
		p.Term = own.Replica.Term()
		p.Replica = own.WireID
	}
	call.request.Parts = append(call.request.Parts, p)
	return true
}

// readCall is the request to one node in one round, and its reply.
type readCall struct {
	node    string
	set     partSet
	left    int // number of record tokens that the request can still take
	request wire.ReadRequest
	body    []byte // the encoded request; reused
	reply   wire.ReadReply
	err     error
}

// callFor returns this round's call to node, and creates it if necessary.
func (r *readOp) callFor(node string) *readCall {
	for _, call := range r.calls {
		if call.node == node {
			return call
		}
	}
	n := len(r.calls)
	if n == len(r.spare) {
		r.spare = append(r.spare, &readCall{})
	}
	call := r.spare[n]
	r.calls = append(r.calls, call)
	call.node = node
	call.set = 0
	call.left = wire.MaxReadTokens
	call.err = nil
	call.request.Level = r.consistency
	call.request.Parts = call.request.Parts[:0]
	return call
}

// send makes the call, and stores the reply or the error in a.
func (a *readCall) send(ctx context.Context, shared *reader) {
	a.body = a.request.Append(a.body[:0])
	a.err = shared.net.Invoke(ctx, a.node, wire.Read, a.body, &a.reply)
	if a.err != nil {
		a.body = nil // the transport may still be using the buffer
	} else if len(a.reply.Parts) != len(a.request.Parts) {
		a.err = fmt.Errorf("%s answered %d parts of %d: %w",
			a.node, len(a.reply.Parts), len(a.request.Parts), cloakroom.ErrUnavailable)
	}
}

// merge copies a call's reply into the read, and releases the call. It returns true if an
// immediate retry may get more.
func (r *readOp) merge(call *readCall) (more bool) {
	defer call.release()
	if call.err != nil {
		r.failed = call.node
		return false
	}
	base := uint32(len(r.dst.Buf))
	r.dst.Buf = append(r.dst.Buf, call.reply.Buf...)
	at := 0       // position in the reply's parts
	answered := 0 // number of tokens
	tick := r.reader.local.Ticks()
	for i := range call.set.each {
		answer := &call.reply.Parts[at]
		at++
		switch answer.Code {
		case wire.OK:
			answered += len(answer.Spans)
			if r.fill(i, answer.Spans, base) {
				more = true
			}
			if r.consistency == cloakroom.Linearizable {
				r.shards[i].SetLeaderHint(call.node)
				r.shards[i].SawLeader(tick)
			} else { // any replica with a lease may have answered
				r.shards[i].SawLeader(tick - network.LeaseAge)
			}
		case wire.NotLeader, wire.Unavailable, wire.Starting, wire.Unknown:
			if answer.Hint != "" {
				r.shards[i].SawLeader(tick)
			}
			r.hints[i] = r.reader.router.NodeOf(answer.Hint)
			if r.hints[i] != "" && r.hints[i] != call.node && r.redirects < network.MaxRedirects {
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
	// If the request or the reply was full, whole parts may have been left out.
	full := call.left == 0 || len(call.reply.Buf) > wire.MaxReadBytes-command.MaxRecordBytes
	if full && answered > 0 {
		more = true
	}
	r.dst.Time = max(r.dst.Time, call.reply.Time, uint64(r.reader.agreedTime()))
	r.dst.Schema = max(r.dst.Schema, call.reply.Schema)
	return more
}

// fill stores the spans of the next tokens of part i. base is where the reply's records begin in r.dst.Buf. It returns
// true if it made progress and tokens remain. It ignores a reply with more spans than tokens.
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

// release drops a's references to the caller's tokens and to the reply's buffer.
func (a *readCall) release() {
	clear(a.request.Parts)
	a.reply.Buf = nil
}

// probeShards sends an empty linearizable read to every shard. It returns the shards that had
// not answered when ctx ended.
func (rd *reader) probeShards(ctx context.Context, shards []*groups.Shard) (silent []*groups.Shard, err error) {
	parts := make([]Part, len(shards))
	for i, s := range shards {
		parts[i].Shard = s.ShardID
	}
	r := rd.reads.get()
	defer rd.reads.put(r)
	r.init(rd, &shards, cloakroom.Linearizable, parts, &command.Records{})
	r.waitIfDown = true
	r.readWithRetries(ctx)
	for i := range parts {
		if parts[i].Err != nil {
			silent = append(silent, shards[i])
			err = errors.Join(err, parts[i].Err)
		}
	}
	return silent, err
}

// errDown says why a read did not wait for a shard.
var errDown = errors.New("the shard is down")
