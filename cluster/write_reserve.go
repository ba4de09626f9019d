package cluster

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/local"
)

// abandonedTicks is how long a reservation stays if no command names it. A request ends sooner.
const abandonedTicks = int64(time.Minute / local.TickInterval)

// leadership is one replica's term as the leader of its shard.
type leadership struct {
	member *groups.Member
	term   uint64
}

// reservations are the reservations of unique values that a shard's leader has granted, and that are not in its state.
// "Reservations of unique values" in DESIGN.md has the rules, and why they are safe.
type reservations struct {
	count atomic.Int64 // len(held), so that other reads and writes take no lock

	mu   sync.Mutex
	lead leadership // under which they were granted
	held map[cloakroom.RecordToken]heldReservation
}

type heldReservation struct {
	id    [16]byte
	since int64 // a tick
}

// asReservations returns the reservations of a proposal that stores nothing else, or nil.
func (p *proposal) asReservations() (list []command.Reservation) {
	for i, end := range p.ends {
		item := p.items[p.start(i)+command.ItemOverhead : end]
		if command.KindOf(item) != command.Forward {
			return nil
		}
		var c command.Command
		if command.Decode(item, &c) != nil {
			return nil
		}
		r, is := c.Reservation()
		if !is {
			return nil
		}
		list = append(list, r)
	}
	return list
}

// reserve grants reservations in the memory of the shard's leader, and sets the results of p. Its index stays 0.
func (w *writer) reserve(s *groups.Shard, p *proposal, list []command.Reservation) error {
	m, term := s.Lead()
	if m == nil {
		return local.ErrNotLeader
	}
	tokens := make([]cloakroom.RecordToken, len(list))
	for i := range list {
		tokens[i] = list[i].Token
	}
	var stored command.Records // the reservations that are already in the log
	if (LocalReplica{w.groups, s, m}).Read(tokens, &stored) != nil {
		return local.ErrNotLeader
	}

	r := &w.batchers[s.ShardID].reservations
	r.mu.Lock()
	defer r.mu.Unlock()
	if !s.StillLeads(m, term) { // under the lock, so that a late caller cannot drop the reservations of a newer term
		return local.ErrNotLeader
	}
	if lead := (leadership{m, term}); r.lead != lead {
		r.lead = lead
		r.held = map[cloakroom.RecordToken]heldReservation{}
	}
	for i, wanted := range list {
		code := command.Bound
		if _, held := r.held[wanted.Token]; !held && stored.At(i) == nil {
			r.held[wanted.Token] = heldReservation{wanted.ID, w.local.Ticks()}
			code = command.Done
		}
		p.results = append(p.results, command.Result{Code: code})
	}
	r.count.Store(int64(len(r.held)))
	return nil
}

// show fills the empty spans of reserved tokens with the record that a stored reservation has. The caller must
// check afterwards that the term is not over.
func (r *reservations) show(lead leadership, tokens []cloakroom.RecordToken, spans []command.Span, dst *command.Records) {
	if r.count.Load() == 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.lead != lead {
		return
	}
	for i := range spans {
		if held, there := r.held[tokens[i]]; there && spans[i].Len == 0 {
			from := len(dst.Buf)
			dst.Buf = command.AppendForward(dst.Buf, held.id[:])
			spans[i] = command.Span{Off: uint32(from), Len: uint32(len(dst.Buf) - from)}
		}
	}
}

// namedIn returns the reservations that the commands of a batch need or remove, each of them once.
func (r *reservations) namedIn(lead leadership, batch []byte) (named []command.Reservation) {
	if r.count.Load() == 0 {
		return nil
	}
	items, _ := command.OpenBatch(batch) // the queue has framed it
	var c command.Command
	for item, more := items.Next(); more; item, more = items.Next() {
		if command.Decode(item, &c) != nil {
			continue // the shard refuses it
		}
		named = append(named, c.Reserved...)
		if removed, is := c.Reservation(); is && c.Kind == command.Unforward {
			named = append(named, removed)
		}
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	if r.lead != lead {
		return nil
	}
	named = slices.DeleteFunc(named, func(one command.Reservation) bool { return !r.holds(one) })
	slices.SortFunc(named, func(a, b command.Reservation) int { return slices.Compare(a.Token[:], b.Token[:]) })
	return slices.Compact(named)
}

// holds reports whether one is among the reservations. The caller holds mu.
func (r *reservations) holds(one command.Reservation) bool {
	held, there := r.held[one.Token]
	return there && held.id == one.ID
}

// forget drops reservations after an applied entry has ended them.
func (r *reservations) forget(ended []command.Reservation) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, one := range ended {
		if r.holds(one) {
			delete(r.held, one.Token)
		}
	}
	r.count.Store(int64(len(r.held)))
}

// entryLimit returns how many bytes of queued commands fit into the next entry. It leaves room for their reservations,
// which are smaller than the commands that name them.
func (r *reservations) entryLimit() int {
	if r.count.Load() > 0 {
		return cloakroom.MaxEntryBytes / 2
	}
	return cloakroom.MaxEntryBytes
}

// prependReservations puts the commands that store reservations in front of an entry, as a proposal of their own.
func (b *batcher) prependReservations(list []command.Reservation, batch []byte, parts []entryPart) ([]byte, []entryPart) {
	p := &proposal{taken: len(list)}
	for i := range list {
		p.add(new(list[i].Command(command.Forward)))
	}
	p.onDone = func() {
		if p.err == nil {
			b.reservations.forget(list)
		}
	}
	parts = slices.Insert(parts, 0, entryPart{p, len(list)})
	batch = slices.Insert(batch, command.BatchOverhead, p.items...)
	command.EndBatch(batch, countItems(parts))
	return batch, parts
}

// sweepReservations queues the removal of the reservations whose writers have died. It runs once a tick.
func (w *writer) sweepReservations() {
	shards := w.groups.Shards.Load()
	if shards == nil {
		return
	}
	for _, s := range *shards {
		b := w.batchers[s.ShardID]
		if removals := b.reservations.sweep(s, w.local.Ticks()); len(removals) > 0 {
			p := w.newProposal(removals)
			p.onDone = func() {}
			_ = b.queue.push(p) // if the removal fails, a later sweep repeats it
		}
	}
}

// sweep drops the reservations of a term that is over. Otherwise it returns the commands that remove the abandoned
// ones, and counts their age anew.
func (r *reservations) sweep(s *groups.Shard, now int64) (removals []command.Command) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.lead.member != nil && !s.StillLeads(r.lead.member, r.lead.term) {
		r.lead = leadership{}
		r.held = nil
		r.count.Store(0)
	}
	for token, held := range r.held {
		if now-held.since >= abandonedTicks {
			r.held[token] = heldReservation{held.id, now}
			abandoned := command.Reservation{Token: token, ID: held.id}
			removals = append(removals, abandoned.Command(command.Unforward))
		}
	}
	return removals
}
