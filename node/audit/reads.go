package audit

import (
	"context"
	"fmt"
	"hash/maphash"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom"
	"cloakroom/node/internal/hashmap"
)

// maxCounted bounds the kinds of reads that are counted between two calls of Flush.
// Reads of further kinds get their own lines.
const maxCounted = 4096

// actionGap is the action of a line that counts reads which were answered without a record.
const actionGap = "audit-gap"

// Reads records reads together with the people whose values they return. It names a person once an
// hour for each kind of read. A kind is a combination of principal, address, actor, action, fields,
// form, purpose and outcome. Reads is safe for concurrent use.
type Reads struct {
	log     *Log
	started time.Time
	seed    maphash.Seed
	scratch sync.Pool                // pool of *newPeople
	named   atomic.Pointer[namedSet] // replaced under mu

	key sharedKey[Cipher]

	mu      sync.Mutex        // lock before Log.mu
	repeats map[uint64]*Entry // counted reads, by kind
	lost    Entry             // counts unrecorded reads for the next actionGap line
}

// Bytes returns the memory in which r remembers whom it has named.
func (r *Reads) Bytes() int {
	if n := r.named.Load(); n != nil {
		return n.marks.Bytes()
	}
	return 0
}

// Fit keeps that memory within maxBytes, until the next call or the next hour. People who no longer fit are named
// again.
func (r *Reads) Fit(maxBytes int) {
	if n := r.named.Load(); n != nil {
		n.marks.SetMaxBytes(maxBytes, &n.mu)
	}
}

// newPeople holds the people of one read whom the log does not name yet.
type newPeople struct {
	at     time.Time
	marks  []uint64
	tokens []byte // never nil
}

// NewReads returns a recorder that writes to log. Close it before the log and the keys.
func NewReads(log *Log, keys Keys, replaced ...Replacement) (*Reads, error) {
	r := &Reads{log: log, started: log.cfg.Now(), seed: maphash.MakeSeed(), repeats: map[uint64]*Entry{}}
	r.key.key.keys = keys
	replaceKeys(&r.key.key, replaced)
	r.scratch.New = func() any { return &newPeople{tokens: []byte{}} }
	if _, err := r.key.key.switchTo(r.started); err != nil {
		return nil, fmt.Errorf("make audit key: %w", err)
	}
	return r, nil
}

// Record is [Log.Write] for a read that is about to return the values of these people.
// It names each person once per hour and kind of read, so the line leaves out those already named.
// With [Config.CountRepeats], a read that names nobody new is normally counted and gets no line of its own.
func (r *Reads) Record(e *Entry, people []cloakroom.Pseudonym) error {
	f := r.scratch.Get().(*newPeople)
	defer r.scratch.Put(f)
	named := r.currentSet(f)
	kind := r.kindOf(e)
	place := named.positionOf(kind)
	r.findNew(f, named, place, people)
	if len(f.marks) > 0 {
		if err := r.encrypt(f); err != nil {
			return err
		}
	} else if r.log.cfg.CountRepeats && r.countRepeat(kind, e, f.at) {
		return nil
	}
	line := *e
	line.people = f.tokens
	if r.log.writeAt(context.Background(), f.at, &line) {
		if len(f.marks) > 0 { // only now that the line is written may other reads skip these people
			named.add(f.marks, place.bit)
		}
		return nil
	}
	return r.failed(f.at, len(f.marks) > 0)
}

// Write is [Log.Write] for a call that concerns these people but returns none of their values.
// The line names all of them, each time.
func (r *Reads) Write(ctx context.Context, e *Entry, people []cloakroom.Pseudonym) error {
	f := r.scratch.Get().(*newPeople)
	defer r.scratch.Put(f)
	f.at = r.log.cfg.Now()
	f.tokens = slices.Grow(f.tokens[:0], len(people)*len(EncryptedID{}))
	for i := range people {
		f.tokens = append(f.tokens, people[i][:]...)
	}
	if err := r.encrypt(f); err != nil {
		return err
	}
	line := *e
	line.subjects = f.tokens
	if r.log.writeAt(ctx, f.at, &line) {
		return nil
	}
	return r.failed(f.at, len(people) > 0)
}

// failed returns the error for a call whose line was not written. If the call proceeds anyway and the
// line would have named people, it counts the call as a gap.
func (r *Reads) failed(at time.Time, names bool) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	err := r.log.failed()
	if err == nil && names {
		if r.lost.Times == 0 {
			r.lost = Entry{Action: actionGap, since: at}
		}
		r.lost.Times++
	}
	return err
}

// currentSet sets f.at to the current time, and returns the set of people named in that period.
func (r *Reads) currentSet(f *newPeople) *namedSet {
	look := func() period {
		f.at = r.log.cfg.Now()
		return period{f.at.Unix() / 3600, r.log.syncFailures.Load()}
	}
	if n := r.named.Load(); n != nil && n.period == look() {
		return n
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	// Read the clock again, or a delayed read would bring back the previous hour.
	now := look()
	if n := r.named.Load(); n == nil || n.period != now {
		r.named.Store(&namedSet{period: now, marks: hashmap.Map{MaxBytes: r.log.cfg.MaxNamedBytes}})
	}
	return r.named.Load()
}

// findNew fills f with the people who are not in n. f.tokens still holds their plain pseudonyms.
func (r *Reads) findNew(f *newPeople, n *namedSet, at markPosition, people []cloakroom.Pseudonym) {
	marks := slices.Grow(f.marks[:0], len(people))[:len(people)]
	for i := range people {
		marks[i] = at.group + maphash.Bytes(r.seed, people[i][:])
	}
	n.marks.Prefetch(marks)
	// Reserve the space now. If append had to move f.tokens, plain pseudonyms would stay behind in the old array.
	f.tokens = slices.Grow(f.tokens[:0], len(people)*len(EncryptedID{}))
	f.marks = marks[:0]
	for i, mark := range marks {
		if kinds, _ := n.marks.Get(mark); kinds&at.bit == 0 {
			f.marks = append(f.marks, mark)
			f.tokens = append(f.tokens, people[i][:]...)
		}
	}
}

// encrypt turns the pseudonyms in f into audit tokens, in place.
func (r *Reads) encrypt(f *newPeople) error {
	err := r.key.use(f.at, func(c Cipher) { c.EncryptAll(f.tokens, f.tokens) })
	if err != nil {
		clear(f.tokens)
	}
	return err
}

func (r *Reads) kindOf(e *Entry) uint64 {
	var h maphash.Hash
	h.SetSeed(r.seed)
	for _, names := range [][]string{{e.Principal, e.Address, e.Action, e.Form, e.Purpose, e.Outcome}, e.Fields} {
		for _, name := range names {
			h.WriteString(name)
			h.WriteByte(0)
		}
	}
	return h.Sum64() + e.Actor.hash
}

// countRepeat counts a read that returns no new people. If it reports false, the read needs its own line.
func (r *Reads) countRepeat(kind uint64, e *Entry, at time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.log.healthy(at) && !r.log.Ended() && r.count(kind, e, at, 1)
}

// count adds reads to the counter of their kind. It reports false if that would need more than
// maxCounted counters. r.mu is held.
func (r *Reads) count(kind uint64, e *Entry, since time.Time, times int) bool {
	sum := r.repeats[kind]
	if sum == nil {
		if len(r.repeats) >= maxCounted {
			return false
		}
		sum = &Entry{
			Principal: e.Principal,
			Address:   e.Address,
			Actor:     e.Actor,
			Action:    e.Action,
			Fields:    slices.Clone(e.Fields),
			Form:      e.Form,
			Purpose:   e.Purpose,
			Outcome:   e.Outcome,
			since:     since,
			people:    []byte{},
		}
		r.repeats[kind] = sum
	}
	if since.Before(sum.since) {
		sum.since = since
	}
	sum.Times += times
	sum.Asked += e.Asked
	sum.Found += e.Found
	sum.Missing += e.Missing
	sum.Withheld += e.Withheld
	return true
}

// Flush writes the counts of repeated and unrecorded reads. It keeps counts that cannot be written for
// the next call. One goroutine calls it, once a minute.
func (r *Reads) Flush() {
	r.mu.Lock()
	lost := r.lost
	repeats := r.repeats
	r.repeats = map[uint64]*Entry{}
	r.mu.Unlock()
	if lost.Times > 0 && r.log.Note(&lost) {
		r.mu.Lock()
		r.lost.Times -= lost.Times
		r.mu.Unlock()
	}
	for kind, e := range repeats {
		if !r.log.Note(e) {
			r.mu.Lock()
			r.count(kind, e, e.since, e.Times)
			r.mu.Unlock()
		}
	}
}

// Gaps describes the reads within a span that may have been answered without any trace in the log.
func (r *Reads) Gaps(in Span) (gaps []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now := r.log.cfg.Now(); r.lost.Times > 0 && in.Overlaps(r.lost.since, now) {
		gaps = append(gaps, unrecorded(r.lost.Times, r.lost.since, now))
	}
	if cfg := &r.log.cfg; cfg.OnFailure == Count && cfg.After.Seq > 0 && in.Overlaps(time.Time{}, r.started) {
		gaps = append(gaps, "audit.on_failure is count, "+
			"so the node cannot tell whether it recorded all reads before its start at "+formatTime(r.started))
	}
	return gaps
}

func unrecorded(reads int, from, to time.Time) string {
	return fmt.Sprintf("%d reads between %s and %s were answered without a record",
		reads, formatTime(from), formatTime(to))
}

// Close flushes the counts and destroys the key.
func (r *Reads) Close() {
	r.Flush()
	r.key.close()
}
