package audit

import (
	"context"
	"fmt"
	"hash/maphash"
	"slices"
	"sync"
	"time"

	"cloakroom"
)

// maxCounted bounds the kinds of reads that are counted between two calls of Flush.
// Reads of further kinds get their own lines.
const maxCounted = 4096

// actionGap is the action of a line that counts reads which were answered without a record.
const actionGap = "audit-gap"

// Reads records reads together with the people that they show. It names a person once an
// hour for each kind of read: principal, address, action, fields, form and purpose.
// It is safe for concurrent use.
type Reads struct {
	log     *Log
	started time.Time
	seed    maphash.Seed
	scratch sync.Pool // of *firsts

	mu      sync.Mutex // comes before Log.mu
	key     monthKey
	period  period
	named   named
	repeats map[uint64]*Entry // by kind
	lost    Entry             // the next line of actionGap
}

// period is a time in which nobody is named twice. A failed fsync ends it too, because the
// kernel may have dropped lines.
type period struct {
	hour         int64
	syncFailures uint64
}

// firsts are the people of one read whom the log does not name yet.
type firsts struct {
	at     time.Time
	marks  []uint64
	tokens []Token // never nil
}

// NewReads returns a recorder that writes to log. Close it before the log and the keys.
func NewReads(log *Log, keys Keys) (*Reads, error) {
	r := &Reads{log: log, started: log.cfg.Now(), seed: maphash.MakeSeed(), key: monthKey{keys: keys}, repeats: map[uint64]*Entry{}}
	r.scratch.New = func() any { return &firsts{tokens: []Token{}} }
	if _, err := r.key.turnTo(r.started); err != nil {
		return nil, fmt.Errorf("make audit key: %w", err)
	}
	return r, nil
}

// Record is [Log.Write] for a read that is about to show these people.
func (r *Reads) Record(e *Entry, people []cloakroom.Pseudonym) error {
	f := r.scratch.Get().(*firsts)
	defer r.scratch.Put(f)
	if counted, err := r.sift(f, e, people); counted || err != nil {
		return err
	}
	line := *e
	line.people = f.tokens
	written := r.log.writeAt(context.Background(), f.at, &line)
	if written && len(f.marks) == 0 {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if written { // only now may another read rely on the line
		for _, mark := range f.marks {
			r.named.add(mark)
		}
		return nil
	}
	err := r.log.failed()
	if err == nil && len(f.marks) > 0 {
		if r.lost.Times == 0 {
			r.lost = Entry{Action: actionGap, since: f.at}
		}
		r.lost.Times++
	}
	return err
}

// sift fills f with the people who have to be named. If there are none, it may count the read.
func (r *Reads) sift(f *firsts, e *Entry, people []cloakroom.Pseudonym) (counted bool, err error) {
	kind := r.kindOf(e)
	r.mu.Lock()
	defer r.mu.Unlock()
	f.at, f.marks, f.tokens = r.log.cfg.Now(), f.marks[:0], f.tokens[:0]
	works, syncFailures := r.log.works(f.at)
	if now := (period{f.at.Unix() / 3600, syncFailures}); now != r.period || r.key.cipher == nil {
		if _, err := r.key.turnTo(f.at); err != nil {
			return false, fmt.Errorf("%w: make audit key: %v", cloakroom.ErrAuditUnavailable, err)
		}
		r.period = now
		r.named.forget()
	}
	salt := kind ^ maphash.Comparable(r.seed, r.period) // a slow write adds its marks in a later period
	for i := range people {
		f.marks = append(f.marks, salt^maphash.Bytes(r.seed, people[i][:]))
	}
	r.named.prefetch(f.marks)
	for i, mark := range f.marks {
		if n := len(f.tokens); !r.named.has(mark) {
			f.marks[n], f.tokens = mark, append(f.tokens, Token{})
			r.key.cipher.Encrypt(f.tokens[n][:], people[i][:])
		}
	}
	f.marks = f.marks[:len(f.tokens)]
	return len(f.marks) == 0 && works && r.log.cfg.CountRepeats && r.count(kind, e, f.at, 1), nil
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
	return h.Sum64()
}

// count adds reads to the repeats of their kind, if there is room. r.mu is held.
func (r *Reads) count(kind uint64, e *Entry, since time.Time, times int) bool {
	sum := r.repeats[kind]
	if sum == nil {
		if len(r.repeats) >= maxCounted {
			return false
		}
		sum = &Entry{Principal: e.Principal, Address: e.Address, Action: e.Action, Fields: slices.Clone(e.Fields),
			Form: e.Form, Purpose: e.Purpose, Outcome: e.Outcome, since: since, people: []Token{}}
		r.repeats[kind] = sum
	}
	if since.Before(sum.since) {
		sum.since = since
	}
	sum.Asked, sum.Found, sum.Missing, sum.Times = sum.Asked+e.Asked, sum.Found+e.Found, sum.Missing+e.Missing, sum.Times+times
	return true
}

// Flush writes what was counted. What cannot be written waits for the next call. One
// goroutine calls it, once a minute.
func (r *Reads) Flush() {
	r.mu.Lock()
	repeats, lost := r.repeats, r.lost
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

// Gaps describes the reads in a time that may have been answered without any trace in the log.
func (r *Reads) Gaps(in Span) (gaps []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now := r.log.cfg.Now(); r.lost.Times > 0 && in.Meets(r.lost.since, now) {
		gaps = append(gaps, unrecorded(r.lost.Times, r.lost.since, now))
	}
	if cfg := &r.log.cfg; cfg.OnFailure == Count && cfg.After.Seq > 0 && in.Meets(time.Time{}, r.started) {
		gaps = append(gaps, "audit.on_failure is count, so the node cannot tell whether it recorded all reads before its start at "+stamp(r.started))
	}
	return gaps
}

func unrecorded(reads int, from, to time.Time) string {
	return fmt.Sprintf("%d reads between %s and %s were answered without a record", reads, stamp(from), stamp(to))
}

// Close writes what was counted, and destroys the key.
func (r *Reads) Close() {
	r.Flush()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.key.close()
}
