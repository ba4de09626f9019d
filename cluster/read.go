package cluster

import (
	"context"
	"fmt"
	"math/bits"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/internal/confirm"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/internal/network"
	"cloakroom/cluster/state"
)

// reader answers reads: from a local replica that has a lease or leads, or else from another node.
type reader struct {
	local      *local.Node
	groups     *groups.Table
	net        *network.Network
	router     *network.Router
	quorum     quorum
	agreedTime func() int64                         // the time on which the clocks agree, in Unix milliseconds
	timedCopy  func(*readOp, partSet) time.Duration // copyThenReadClock; tests replace it
	batchers   *[cloakroom.MaxShards]*batcher       // for their reservations
	ownWrites  [cloakroom.MaxShards]ownWrites
	shared     sharedReads

	reads       readPool
	servedReads *sync.Pool // a pointer for the same reason as writer.proposals
}

func newReader(c *Cluster) *reader {
	return &reader{
		local:       c.local,
		groups:      c.groups,
		net:         c.net,
		router:      c.net.Router,
		quorum:      c.net.Monitor,
		agreedTime:  c.writer.agreed.Load,
		timedCopy:   (*readOp).copyThenReadClock,
		batchers:    &c.writer.batchers,
		reads:       readPool{new(sync.Pool)},
		servedReads: new(sync.Pool),
	}
}

// Part is one shard's part of a read.
type Part struct {
	Shard cloakroom.ShardID
	// Index is a write that the read must see, in that Generation of the shard. It is ignored if
	// it is 0 or of another generation.
	Index      uint64
	Generation uint32
	Tokens     []cloakroom.RecordToken // record tokens, all of this shard
	Spans      []command.Span          // one per token, filled by the read
	// Position is set by a linearizable [Cluster.CheckLocal]. It covers every entry that could be read at the leader.
	Position cloakroom.Index
	// Err says why the part failed; its spans are then empty. It is [cloakroom.ErrUnavailable] if
	// the shard did not answer in time.
	Err error
}

// Read appends the records of tokens, which all belong to shard, to dst: one span per token, in
// order. It is [Cluster.ReadParts] for one part. An index of another shard is ignored.
func (c *Cluster) Read(ctx context.Context, shard cloakroom.ShardID, consistency cloakroom.Consistency,
	index cloakroom.Index, tokens []cloakroom.RecordToken, dst *command.Records) error {
	before := len(dst.Spans)
	parts := [1]Part{{Shard: shard, Tokens: tokens, Spans: dst.Extend(len(tokens))}}
	if index.Shard == shard {
		parts[0].Index = index.Index
		parts[0].Generation = index.Generation
	}
	c.ReadParts(ctx, consistency, parts[:], dst)
	if parts[0].Err != nil {
		dst.Spans = dst.Spans[:before]
	}
	return parts[0].Err
}

// ReadParts reads from many shards in one call. Parts must be in ascending order of their shards,
// with each shard at most once. Each part succeeds or fails independently. A part that names an
// index is answered only by a replica that has applied it.
//
// A [cloakroom.Linearizable] read sees every write that any node acknowledged before the call:
// each shard's leader answers, and confirms its leadership after the request arrives.
// A [cloakroom.Lease] read is answered by the local replica while that has a lease, and otherwise
// by another node. It may miss writes that other nodes acknowledged within the last lease length. It
// sees every settled write ([Cluster.Settle]), and every [Cluster.Propose] that has succeeded on this node.
//
// A part waits for an election until ctx ends, but not for a shard that is down
// ([Cluster.ShardDown]).
//
// ReadParts returns its last reading of [Config.Uptime], for [Cluster.Stale], or 0 if it took none.
func (c *Cluster) ReadParts(ctx context.Context, consistency cloakroom.Consistency, parts []Part,
	dst *command.Records) (checkedAt time.Duration) {
	r := c.reader.reads.get()
	r.init(c.reader, c.groups.Ready.Load(), consistency, parts, dst)
	r.limit = dst.Limit
	if c.local.Alone() {
		r.readStandalone(ctx)
	} else {
		r.readWithRetries(ctx)
	}
	checkedAt = r.checkedAt
	c.reader.reads.put(r)
	return checkedAt
}

// partSet is a bit set of indexes into the parts of a read. A read has at most one part per
// shard, and there are at most 64 shards.
type partSet uint64

// each yields the indexes in ascending order.
func (s partSet) each(yield func(int) bool) {
	for ; s != 0; s &= s - 1 {
		if !yield(bits.TrailingZeros64(uint64(s))) {
			return
		}
	}
}

// readOp is the state of one call of ReadParts. It is pooled.
type readOp struct {
	reader      *reader
	consistency cloakroom.Consistency
	parts       []Part
	dst         *command.Records

	limit int // maximum size of dst.Buf, or 0; the caller asks again for the rest

	pending   partSet       // parts without an answer yet
	checkedAt time.Duration // last reading of the uptime, or 0
	shards    [cloakroom.MaxShards]*groups.Shard
	done      [cloakroom.MaxShards]int // number of answered tokens, per part

	// For the parts that are read locally.
	votes     [cloakroom.MaxShards]network.Vote
	members   [cloakroom.MaxShards]*groups.Member
	terms     [cloakroom.MaxShards]uint64
	leaseEnds [cloakroom.MaxShards]time.Duration // end of the lease that was last tried, or 0
	wants     []confirm.Want
	confirmed []bool
	shares    []state.ShardRead

	// For the parts that are read from other nodes.
	calls      []*readCall // one per node in the current round
	spare      []*readCall // every readCall allocated so far, for reuse
	hints      [cloakroom.MaxShards]string
	redirects  int
	failed     string                     // the node whose call failed last
	probes     [cloakroom.MaxShards]uint8 // replicas asked since the shard went down
	waitIfDown bool                       // set by a starting node
}

// readPool is a pool of readOps.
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

// init prepares r for a call. A part with an unknown shard or consistency fails immediately.
func (r *readOp) init(shared *reader, table *[]*groups.Shard, consistency cloakroom.Consistency,
	parts []Part, dst *command.Records) {
	r.reader = shared
	r.consistency = consistency
	r.parts = parts
	r.dst = dst
	r.pending = 0
	r.redirects = 0
	r.limit = 0
	r.checkedAt = 0
	r.failed = ""
	r.waitIfDown = false
	for i := range parts {
		p := &parts[i]
		switch {
		case table == nil:
			p.Err = cloakroom.ErrStarting
		case int(p.Shard) >= len(*table):
			p.Err = fmt.Errorf("no shard %d: %w", p.Shard, cloakroom.ErrMalformed)
		case consistency > cloakroom.Linearizable:
			p.Err = fmt.Errorf("read shard %d: unknown level: %w", p.Shard, cloakroom.ErrMalformed)
		default:
			p.Err = nil
			r.shards[i] = (*table)[p.Shard]
			r.done[i] = 0
			r.votes[i] = network.Vote{}
			r.leaseEnds[i] = 0
			r.probes[i] = 0
			r.pending |= 1 << i
		}
	}
}

// release drops r's references, so that the pool does not keep their targets alive.
func (r *readOp) release() {
	r.reader = nil
	r.parts = nil
	r.dst = nil
	clear(r.members[:])
	clear(r.votes[:])
	clear(r.shares)
	r.shares = r.shares[:0]
	r.calls = r.calls[:0]
}

// readStandalone reads every part on a node without a network. Parts that must wait for their
// index are read after all others.
func (r *readOp) readStandalone(ctx context.Context) {
	r.readAsLeader(ctx, r.pending)
	for i := range r.pending.each {
		m, _ := r.shards[i].Lead()
		if m == nil || m.Replica.AwaitApplied(ctx, r.minIndex(i)) != nil {
			break
		}
		r.readAsLeader(ctx, 1<<i)
	}
	r.fail(r.pending, nil)
}

// readLeased reads the parts in set whose local replica has a lease, and removes them from
// r.pending. It never waits.
func (r *readOp) readLeased(set partSet) {
	rd := r.reader
	rd.groups.MembersMu.RLock()
	defer rd.groups.MembersMu.RUnlock()
	// While the lock is held, no replica's state machine is freed.
	for i := range set.each {
		m := r.shards[i].Member()
		if m == nil {
			set &^= 1 << i
			continue
		}
		until := m.Lease.Until() // read before the copy, since a later lease may not cover the copied state
		applied := m.Replica.AppliedIndex()
		if until == r.leaseEnds[i] || applied < r.minIndex(i) || applied < r.ownIndex(i, applied) {
			set &^= 1 << i // no lease, a lease that already failed, or a write is not applied yet
			continue
		}
		r.members[i] = m
		r.leaseEnds[i] = until
	}
	if set == 0 {
		return
	}
	before := len(r.dst.Buf)
	now := rd.timedCopy(r, set)
	r.checkedAt = now
	for i := range set.each {
		// A replica that was parked meanwhile may have stopped halfway through an entry.
		if now >= r.leaseEnds[i] || !r.members[i].Replica.InService() {
			r.discard(i)
			set &^= 1 << i
		}
	}
	if set == 0 {
		r.dst.Buf = r.dst.Buf[:before]
	}
	r.pending &^= set
}

// discard drops the records that were copied locally for part i. Remote answers are kept.
func (r *readOp) discard(i int) {
	p := &r.parts[i]
	p.Spans = p.Spans[:len(p.Tokens)] // copyOut may have shortened it
	clear(p.Spans[r.done[i]:])
}

// readAsLeader reads the parts in set whose shard this node leads, and removes them from r.pending.
func (r *readOp) readAsLeader(ctx context.Context, set partSet) {
	set = r.confirmLeads(ctx, r.ledParts(set))
	if set == 0 {
		return
	}
	rd := r.reader
	rd.groups.MembersMu.RLock()
	defer rd.groups.MembersMu.RUnlock()
	// While the lock is held, no replica's state machine is freed.
	for i := range set.each {
		if !r.shards[i].StillLeads(r.members[i], r.terms[i]) {
			set &^= 1 << i
		}
	}
	r.copyOut(set)
	if r.consistency == cloakroom.Linearizable {
		r.showReservations(set)
	}
	for i := range set.each {
		// A replica that was parked meanwhile may have stopped halfway through an entry.
		if !r.shards[i].StillLeads(r.members[i], r.terms[i]) {
			r.discard(i)
			set &^= 1 << i
		}
	}
	r.pending &^= set
}

// showReservations adds the reservations in the leader's memory to the records that were copied for the parts in set.
func (r *readOp) showReservations(set partSet) {
	for i := range set.each {
		p := &r.parts[i]
		from := r.done[i]
		lead := leadership{r.members[i], r.terms[i]}
		r.reader.batchers[p.Shard].reservations.show(lead, p.Tokens[from:], p.Spans[from:], r.dst)
	}
}

// ledParts returns the parts in set whose shard this node leads and whose index it has applied. It does not wait for an
// index: a leader has applied every acknowledged write, so either this node was deposed or the index is invalid. It
// notes each replica and its term in r, for the checks that it still leads.
func (r *readOp) ledParts(set partSet) partSet {
	var leading partSet
	for i := range set.each {
		s := r.shards[i]
		m, term := s.Lead()
		if m == nil || m.Replica.AppliedIndex() < r.minIndex(i) {
			continue
		}
		r.members[i] = m
		r.terms[i] = term
		leading |= 1 << i
	}
	return leading
}

// minIndex returns the index that the read of part i must see, or 0. An index of another generation is ignored: the
// shard has started over, with a different log.
func (r *readOp) minIndex(i int) uint64 {
	if p := &r.parts[i]; p.Generation == r.shards[i].Generation.Load() {
		return p.Index
	}
	return 0
}

// confirmLeads returns the parts in set whose shard had no newer leader when the read began. For some parts the term
// that the requester sent (r.votes) proves that, because its replica and the leader are a majority. For all other
// parts, one confirm round asks the voters.
func (r *readOp) confirmLeads(ctx context.Context, set partSet) partSet {
	if r.reader.local.Alone() || set == 0 {
		return set // a single voter: no other node can have acknowledged a write
	}
	r.wants = r.wants[:0]
	var asked partSet
	for i := range set.each {
		if !r.reader.quorum.HasMajority(r.members[i], r.terms[i], r.votes[i]) {
			asked |= 1 << i
			r.wants = append(r.wants, confirm.Want{Group: uint32(r.shards[i].ID), Term: r.terms[i]})
		}
	}
	if asked == 0 {
		return set
	}
	r.confirmed = resize(r.confirmed, len(r.wants))
	r.reader.quorum.Confirm(ctx, r.wants, r.confirmed)
	n := 0
	for i := range asked.each {
		if !r.confirmed[n] {
			set &^= 1 << i
		}
		n++
	}
	return set
}

// copyOut copies the records of the parts in set to r.dst. It reads all stateMachines in one
// call, so that their cache misses overlap. Records beyond r.limit are left out, and a part's
// Spans is then cut to the tokens answered.
func (r *readOp) copyOut(set partSet) {
	r.shares = r.shares[:0]
	for i := range set.each {
		p := &r.parts[i]
		from := r.done[i]
		tokens := p.Tokens[from:]
		spans := p.Spans[from:]
		if m, ok := r.members[i].Machine.(stateMachine); ok {
			r.shares = append(r.shares, state.ShardRead{Machine: m.Machine, Tokens: tokens, Spans: spans})
		} else {
			r.members[i].Machine.Read(tokens, spans, r.dst)
		}
	}
	answered := state.ReadShares(r.shares, r.dst, r.limit)
	r.dst.Time = max(r.dst.Time, uint64(r.reader.agreedTime()))
	if r.limit != 0 {
		r.cutSpans(set, answered)
	}
}

// cutSpans shortens the Spans of the parts in set to the tokens that [state.ReadShares] has answered. answered
// counts them over all these parts, in order.
func (r *readOp) cutSpans(set partSet, answered int) {
	for i := range set.each {
		if _, ok := r.members[i].Machine.(stateMachine); ok {
			p := &r.parts[i]
			from := r.done[i]
			n := min(answered, len(p.Tokens)-from)
			p.Spans = p.Spans[:from+n]
			answered -= n
			if len(p.Spans) < len(p.Tokens) {
				r.dst.Cut = true
			}
		}
	}
}

// fail fails the parts in set, and removes them from r.pending.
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

// resize returns s with length n and undefined content.
func resize[T any](s []T, n int) []T {
	if cap(s) < n {
		return make([]T, n)
	}
	return s[:n]
}

// copyThenReadClock copies the parts in set, and then reads the uptime once for all of them.
// In the other order, a process that stalls in between would answer after its lease has expired.
func (r *readOp) copyThenReadClock(set partSet) time.Duration {
	r.copyOut(set)
	return r.reader.local.Uptime()
}
