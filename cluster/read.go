package cluster

import (
	"context"
	"fmt"
	"math/bits"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/confirm"
	"cloakroom/cluster/state"
)

// reader answers reads: from a replica here that has a lease or leads, or else from
// another node.
type reader struct {
	*groups
	net        *network
	router     *router
	quorum     quorum
	agreedTime func() int64                         // what the clocks agree on, unix milliseconds
	timedCopy  func(*readOp, partSet) time.Duration // copyThenReadClock

	reads       readPool
	servedReads *sync.Pool // a pointer for the same reason as writer.proposals
}

// Part is one shard's part of a read.
type Part struct {
	Shard cloakroom.ShardID
	// Index is the write to wait for, of that generation of the shard. 0: none;
	// one of another generation is ignored.
	Index      uint64
	Generation uint32
	Tokens     []cloakroom.Token // all of this shard
	Spans      []command.Span    // as many as tokens, filled by the read
	// Err says why the shard did not answer, [cloakroom.ErrUnavailable] if it
	// can't in time; its spans are empty then.
	Err error
}

// Read appends the records of tokens, all of one shard, to dst, one span for
// each in the order asked. It is [Cluster.ReadParts] for one part; an index of
// another shard is ignored.
func (rd *reader) Read(ctx context.Context, shard cloakroom.ShardID, level cloakroom.Level, index cloakroom.Index, tokens []cloakroom.Token, dst *command.Records) error {
	before := len(dst.Spans)
	parts := [1]Part{{Shard: shard, Tokens: tokens, Spans: dst.Extend(len(tokens))}}
	if index.Shard == shard {
		parts[0].Index, parts[0].Generation = index.Index, index.Generation
	}
	rd.ReadParts(ctx, level, parts[:], dst)
	if parts[0].Err != nil {
		dst.Spans = dst.Spans[:before]
	}
	return parts[0].Err
}

// ReadParts reads from many shards in one call. Parts come in ascending order of their
// shards, each shard once, and each succeeds or fails by itself. One that names an index
// waits until that write is applied where it is read.
//
// At [cloakroom.Linearizable] what was acknowledged before the call is seen,
// whichever node acknowledged it: the leader of each shard answers, after a
// confirm round that starts after the request has come. At [cloakroom.Lease]
// the replica of this node answers from its own state while it has a lease,
// which may lack what was acknowledged within the length of a lease; what was
// settled ([Cluster.Settle]) it has. What has no lease here is read from another
// node.
//
// A part waits for an election until ctx ends, but not for a shard that is down
// ([Cluster.ShardDown]).
//
// It returns when it looked at [Config.Uptime] last, for [Cluster.Stale]; 0 if it
// did not.
func (rd *reader) ReadParts(ctx context.Context, level cloakroom.Level, parts []Part, dst *command.Records) (checkedAt time.Duration) {
	r := rd.reads.get()
	r.init(rd, rd.ready.Load(), level, parts, dst)
	if rd.alone() {
		r.readStandalone(ctx)
	} else {
		r.readWithRetries(ctx)
	}
	checkedAt = r.checkedAt
	rd.reads.put(r)
	return checkedAt
}

// partSet is a set of positions in the parts of a read. There is one part for
// each shard at most, and 64 shards.
type partSet uint64

// each yields the positions in ascending order.
func (s partSet) each(yield func(int) bool) {
	for ; s != 0; s &= s - 1 {
		if !yield(bits.TrailingZeros64(uint64(s))) {
			return
		}
	}
}

// reading is one call of ReadParts on its way. It is used again.
type readOp struct {
	reader *reader
	level  cloakroom.Level
	parts  []Part
	dst    *command.Records

	limit int // bytes of dst.Buf: the caller asks again for the rest; 0: none

	pending   partSet       // without an answer yet
	checkedAt time.Duration // at the clock, the last time; 0: not yet
	shards    [cloakroom.MaxShards]*shard
	done      [cloakroom.MaxShards]int // tokens of a part that are answered

	// Of the parts read here.
	votes     [cloakroom.MaxShards]vote
	members   [cloakroom.MaxShards]*member
	terms     [cloakroom.MaxShards]uint64
	leaseEnds [cloakroom.MaxShards]time.Duration // of the lease tried last; 0: none was
	wants     []confirm.Want
	confirmed []bool
	shares    []state.Share

	// Of the parts read elsewhere.
	calls      []*readCall // one for each node asked
	spare      []*readCall // all that were ever made
	hints      [cloakroom.MaxShards]string
	redirects  int
	failed     string                     // the node whose call failed last
	probes     [cloakroom.MaxShards]uint8 // holders asked since the shard is down
	waitIfDown bool                       // as a starting node does
}

// readings lends them out.
type readPool struct{ pool *sync.Pool }

func (p *readPool) get() *readOp {
	if r, _ := p.pool.Get().(*readOp); r != nil {
		return r
	}
	return &readOp{}
}

func (p *readPool) put(r *readOp) {
	r.release()
	p.pool.Put(r)
}

// begin takes a call in. A part that names no shard of the table is answered immediately.
func (r *readOp) init(rd *reader, table *[]*shard, level cloakroom.Level, parts []Part, dst *command.Records) {
	r.reader, r.level, r.parts, r.dst, r.pending, r.redirects, r.limit, r.checkedAt = rd, level, parts, dst, 0, 0, 0, 0
	r.failed, r.waitIfDown = "", false
	for i := range parts {
		p := &parts[i]
		switch {
		case table == nil:
			p.Err = cloakroom.ErrStarting
		case int(p.Shard) >= len(*table):
			p.Err = fmt.Errorf("no shard %d: %w", p.Shard, cloakroom.ErrMalformed)
		case level > cloakroom.Linearizable:
			p.Err = fmt.Errorf("read shard %d: unknown level: %w", p.Shard, cloakroom.ErrMalformed)
		default:
			p.Err = nil
			r.shards[i], r.done[i], r.votes[i], r.leaseEnds[i], r.probes[i] = (*table)[p.Shard], 0, vote{}, 0, 0
			r.pending |= 1 << i
		}
	}
}

// release forgets what belongs to others.
func (r *readOp) release() {
	r.reader, r.parts, r.dst = nil, nil, nil
	clear(r.members[:])
	clear(r.votes[:])
	clear(r.shares)
	r.shares, r.calls = r.shares[:0], r.calls[:0]
}

// alone reads every part from the one replica there is. Those that wait for
// their index come after all others.
func (r *readOp) readStandalone(ctx context.Context) {
	r.readAsLeader(ctx, r.pending)
	for i := range r.pending.each {
		m, _ := r.shards[i].lead()
		if m == nil || m.replica.AwaitApplied(ctx, r.minIndex(i)) != nil {
			break
		}
		r.readAsLeader(ctx, 1<<i)
	}
	r.fail(r.pending, nil)
}

// leased reads those of the parts in set whose replica here has a lease, and
// takes them off r.open. It waits for nothing.
func (r *readOp) readLeased(set partSet) {
	rd := r.reader
	rd.membersMu.RLock()
	defer rd.membersMu.RUnlock()
	// A replica that is seated now keeps its state until we are done.
	for i := range set.each {
		m := r.shards[i].member.Load()
		if m == nil {
			set &^= 1 << i
			continue
		}
		until := m.lease.Until() // before the copy: see lease.Holder
		if until == r.leaseEnds[i] || m.replica.AppliedIndex() < r.minIndex(i) {
			set &^= 1 << i // none; over when it was tried before; or too early
			continue
		}
		r.members[i], r.leaseEnds[i] = m, until
	}
	if set == 0 {
		return
	}
	before := len(r.dst.Buf)
	now := rd.timedCopy(r, set)
	r.checkedAt = now
	for i := range set.each {
		// A replica parked meanwhile may have stopped half way through an entry.
		if now >= r.leaseEnds[i] || !r.members[i].replica.InService() {
			r.discard(i)
			set &^= 1 << i
		}
	}
	if set == 0 {
		r.dst.Buf = r.dst.Buf[:before]
	}
	r.pending &^= set
}

// forget drops what was copied for part i. What another node answered stays.
func (r *readOp) discard(i int) {
	p := &r.parts[i]
	p.Spans = p.Spans[:len(p.Tokens)] // copyOut may have cut it
	clear(p.Spans[r.done[i]:])
}

// here reads those of the parts in set that this node leads, and takes them
// off r.open.
func (r *readOp) readAsLeader(ctx context.Context, set partSet) {
	set = r.confirmLeads(ctx, r.ledParts(set))
	if set == 0 {
		return
	}
	rd := r.reader
	rd.membersMu.RLock()
	defer rd.membersMu.RUnlock()
	// A replica that is still seated keeps its state until we are done.
	for i := range set.each {
		if !r.shards[i].stillLeads(r.members[i], r.terms[i]) {
			set &^= 1 << i
		}
	}
	r.copyOut(set)
	for i := range set.each {
		// A replica parked meanwhile may have stopped half way through an entry.
		if !r.shards[i].stillLeads(r.members[i], r.terms[i]) {
			r.discard(i)
			set &^= 1 << i
		}
	}
	r.pending &^= set
}

// led returns the parts of set that this node leads, and that have applied the
// index they wait for. A leader has applied what anybody was told: one that
// has not is deposed, or the index is made up. Nobody waits for it here.
func (r *readOp) ledParts(set partSet) partSet {
	var leading partSet
	for i := range set.each {
		s := r.shards[i]
		m, term := s.lead()
		if m == nil || m.replica.AppliedIndex() < r.minIndex(i) {
			continue
		}
		r.members[i], r.terms[i] = m, term
		leading |= 1 << i
	}
	return leading
}

// awaited returns the index that part i waits for, 0 if none.
func (r *readOp) minIndex(i int) uint64 {
	if p := &r.parts[i]; p.Generation == r.shards[i].generation.Load() {
		return p.Index
	}
	return 0
}

// confirmed returns the parts of set that no newer leader can have taken over
// when the read began: by the asker's vote where that makes a majority with
// the leader's own, else by one round for all the others.
func (r *readOp) confirmLeads(ctx context.Context, set partSet) partSet {
	if r.reader.alone() || set == 0 {
		return set // one voter: nobody else could have acknowledged anything
	}
	r.wants = r.wants[:0]
	var asked partSet
	for i := range set.each {
		if !r.reader.quorum.hasMajority(r.members[i], r.terms[i], r.votes[i]) {
			asked |= 1 << i
			r.wants = append(r.wants, confirm.Want{Group: uint32(r.shards[i].id), Term: r.terms[i]})
		}
	}
	if asked == 0 {
		return set
	}
	r.confirmed = resize(r.confirmed, len(r.wants))
	r.reader.quorum.confirm(ctx, r.wants, r.confirmed)
	n := 0
	for i := range asked.each {
		if !r.confirmed[n] {
			set &^= 1 << i
		}
		n++
	}
	return set
}

// copyOut copies the records of the parts in set out of their machines, all together where
// they are of the known kind: their cache misses overlap then. What is beyond the limit is
// cut off: a part has a span for each token answered.
func (r *readOp) copyOut(set partSet) {
	r.shares = r.shares[:0]
	for i := range set.each {
		p, from := &r.parts[i], r.done[i]
		tokens, spans := p.Tokens[from:], p.Spans[from:]
		if m, ok := r.members[i].machine.(stateMachine); ok {
			r.shares = append(r.shares, state.Share{Machine: m.Machine, Tokens: tokens, Spans: spans})
		} else {
			r.members[i].machine.Read(tokens, spans, r.dst)
		}
	}
	answered := state.ReadShares(r.shares, r.dst, r.limit)
	r.dst.Time = max(r.dst.Time, uint64(r.reader.agreedTime()))
	if r.limit == 0 {
		return
	}
	for i := range set.each {
		if _, ok := r.members[i].machine.(stateMachine); ok {
			p, from := &r.parts[i], r.done[i]
			n := min(answered, len(p.Tokens)-from)
			p.Spans = p.Spans[:from+n]
			answered -= n
		}
	}
}

// fail fails the parts in set, and takes them off r.open.
func (r *readOp) fail(set partSet, cause error) {
	for i := range set.each {
		p := &r.parts[i]
		clear(p.Spans)
		p.Err = fmt.Errorf("read shard %d: no answer from a leader: %w", p.Shard, cloakroom.ErrUnavailable)
		if cause != nil {
			p.Err = fmt.Errorf("%w: %w", p.Err, cause)
		}
	}
	r.pending &^= set
}

// grown returns s with length n, its content undefined.
func resize[T any](s []T, n int) []T {
	if cap(s) < n {
		return make([]T, n)
	}
	return s[:n]
}

// copyThenReadClock copies the parts in set, and then reads the clock once for all of them.
// In the other order, a process that stalls in between would answer after its lease.
func (r *readOp) copyThenReadClock(set partSet) time.Duration {
	r.copyOut(set)
	return r.reader.uptime()
}
