package directory

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"iter"
	"slices"
	"sync"

	"cloakroom"
	"cloakroom/internal/tombstone"
)

// MaxErasures bounds the ledger at cluster level 0, and MaxErasures1 from level 1 on. They count rows: one for
// each erased subject, and one for each field erased from a subject.
const (
	MaxErasures  = 1 << 20
	MaxErasures1 = 1 << 24
)

// LedgerLimit returns the maximum number of rows in the ledger. From level 4 on, rows for whole subjects do not count.
func (v *View) LedgerLimit() int {
	if v.Features().LedgerTombstones() {
		return MaxErasures1
	}
	return MaxErasures
}

// row is one entry of the ledger, in memory and in a snapshot. docs/reference/storage-format.md#the-directory has the
// table of its bytes. Token, field, shard and generation are the row's key. The ledger has one row for each key.
type row [markedBytes]byte

const (
	rowBytes    = 38
	markedBytes = 48
	keyBytes    = 24
)

// revertibleBit is set in the field number of a row with [Erasure.Revertible]. Such a row thus has a key of its own, and never
// replaces the row of a field that was erased for good.
const revertibleBit cloakroom.FieldNumber = 1 << 15

// row returns the row of e for a field.
func (e *Erasure) row(f cloakroom.FieldNumber) (r row) {
	copy(r[:], e.Subject[:])
	binary.BigEndian.PutUint16(r[16:], uint16(f))
	binary.BigEndian.PutUint16(r[18:], uint16(e.Shard))
	binary.BigEndian.PutUint32(r[20:], e.Generation)
	binary.BigEndian.PutUint64(r[24:], e.Index)
	binary.BigEndian.PutUint16(r[32:], uint16(e.At>>32))
	binary.BigEndian.PutUint32(r[34:], uint32(e.At))
	copy(r[38:], e.Version[:])
	binary.BigEndian.PutUint16(r[46:], uint16(e.Domain))
	return r
}

// erasure decodes r.
func (r *row) erasure() Erasure {
	e := Erasure{
		Subject:    cloakroom.RecordToken(r[:16]),
		Shard:      cloakroom.ShardID(binary.BigEndian.Uint16(r[18:])),
		Generation: binary.BigEndian.Uint32(r[20:]),
		Index:      r.index(),
		At:         int64(binary.BigEndian.Uint16(r[32:]))<<32 | int64(binary.BigEndian.Uint32(r[34:])),
		Version:    cloakroom.Version(r[38:46]),
		Domain:     cloakroom.Domain(binary.BigEndian.Uint16(r[46:])),
	}
	if f := r.field(); f == sharedRow {
		e.Fields, e.Version = r.shared().numbers(), cloakroom.Version{}
	} else if f != cloakroom.SubjectField {
		e.Fields = []cloakroom.FieldNumber{f &^ revertibleBit}
		e.Revertible = f&revertibleBit != 0
	}
	return e
}

func (r *row) key() [keyBytes]byte { return [keyBytes]byte(r[:keyBytes]) }

func (r *row) field() cloakroom.FieldNumber {
	return cloakroom.FieldNumber(binary.BigEndian.Uint16(r[16:]))
}

func (r *row) index() uint64 { return binary.BigEndian.Uint64(r[24:]) }

// subjectKey returns the key of the row that records the erasure of r's whole subject.
func (r *row) subjectKey() [keyBytes]byte {
	key := r.key()
	key[16], key[17] = 0, 0
	return key
}

// chunkRows is the number of rows in a chunk. A command copies a whole chunk when it changes a row
// that a snapshot may still hold.
const chunkRows = 256

type chunk struct {
	version uint64 // the ledger's version when the chunk was made
	rows    [chunkRows]row
}

// ledger is the list of erasures. Rows are in insertion order, and an updated row keeps its position.
// Chunks are copied on write: a snapshot shares them, and the writer copies a shared chunk before
// changing it.
//
// A ledger is safe for concurrent use.
type ledger struct {
	mu      sync.Mutex
	version uint64 // raised by each snapshot; chunks of an older version may be shared
	chunks  []*chunk
	count   int
	whole   int      // how many of the rows are of whole subjects
	buckets []uint32 // hash table, open addressing: 1 + position of a row, 0 if empty; 2^n entries

	generations []uint32 // the generations of all rows, ascending
}

// add inserts all rows, or none if they would exceed limit. It reports whether the ledger changed,
// and whether it was too full.
func (l *ledger) add(rows []row, limit int) (changed, full bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	fresh := 0
	for i := range rows {
		if !l.covers(&rows[i]) && l.find(rows[i].key()) < 0 {
			fresh++ // a duplicate in rows counts twice, so the limit may apply slightly early
		}
	}
	if l.count+fresh > limit {
		return false, true
	}
	for i := range rows {
		if r := &rows[i]; !l.covers(r) {
			l.put(r)
			changed = true
		}
	}
	return changed, false
}

// covers reports whether r is redundant: the ledger already records the erasure of the whole subject,
// or of the same field at r's index or later.
func (l *ledger) covers(r *row) bool {
	if l.find(r.subjectKey()) >= 0 {
		return true
	}
	at := l.find(r.with(sharedRow, 0).key())
	if at >= 0 && l.at(at).shared()&FieldSetOf(r.field()) != 0 && l.at(at).index() >= r.index() {
		return true
	}
	at = l.find(r.key())
	return at >= 0 && l.at(at).index() >= r.index()
}

// has locks the ledger, and reports whether it already records r's erasure; see covers.
func (l *ledger) has(r row) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.covers(&r)
}

// put overwrites the row with r's key, or appends r.
func (l *ledger) put(r *row) {
	if at := l.find(r.key()); at >= 0 {
		*l.mutableRow(at) = *r
		return
	}
	if l.count == len(l.chunks)*chunkRows {
		l.chunks = append(l.chunks, &chunk{version: l.version})
	}
	if 4*(l.count+1) > 3*len(l.buckets) {
		l.grow()
	}
	generation := binary.BigEndian.Uint32(r[20:])
	if at, there := slices.BinarySearch(l.generations, generation); !there {
		l.generations = slices.Insert(l.generations, at, generation)
	}
	if r.field() == cloakroom.SubjectField {
		l.whole++
	}
	l.count++
	*l.mutableRow(l.count - 1) = *r
	l.indexRow(l.count - 1)
}

// at returns row i for reading.
func (l *ledger) at(i int) *row { return &l.chunks[i/chunkRows].rows[i%chunkRows] }

// mutableRow returns row i for writing. It first copies the row's chunk if a snapshot may share it.
func (l *ledger) mutableRow(i int) *row {
	c := l.chunks[i/chunkRows]
	if c.version != l.version {
		mine := &chunk{version: l.version, rows: c.rows}
		l.chunks[i/chunkRows], c = mine, mine
	}
	return &c.rows[i%chunkRows]
}

// find returns the position of the row with that key, -1 if there is none.
func (l *ledger) find(key [keyBytes]byte) int {
	if len(l.buckets) == 0 {
		return -1
	}
	mask := uint32(len(l.buckets) - 1)
	for at := hashKey(key) & mask; l.buckets[at] != 0; at = (at + 1) & mask {
		if i := int(l.buckets[at] - 1); l.at(i).key() == key {
			return i
		}
	}
	return -1
}

// indexRow adds row i to the hash table, which must not contain it yet.
func (l *ledger) indexRow(i int) {
	mask := uint32(len(l.buckets) - 1)
	at := hashKey(l.at(i).key()) & mask
	for l.buckets[at] != 0 {
		at = (at + 1) & mask
	}
	l.buckets[at] = uint32(i) + 1
}

// grow doubles the hash table.
func (l *ledger) grow() {
	l.buckets = make([]uint32, max(64, 2*len(l.buckets)))
	for i := range l.count {
		l.indexRow(i)
	}
}

// hashKey hashes a row's key for the hash table. It needs no seed: record tokens are cipher outputs
// under a secret key, so callers cannot force collisions. It mixes in the whole key, because the rows
// of one subject share a token.
func hashKey(key [keyBytes]byte) uint32 {
	const odd = 0x9e3779b97f4a7c15
	h := binary.LittleEndian.Uint64(key[:])
	h = h*odd ^ binary.LittleEndian.Uint64(key[8:])
	h = (h^h>>32)*odd ^ binary.LittleEndian.Uint64(key[16:])
	return uint32((h ^ h>>32) * odd >> 32)
}

func (l *ledger) len() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.count
}

// snapshot returns the current rows. Later changes do not affect them.
func (l *ledger) snapshot() ledgerSnapshot {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.version++
	return ledgerSnapshot{slices.Clone(l.chunks), l.count}
}

// replace replaces the contents of l with those of other. The caller must not use other afterwards.
func (l *ledger) replace(other *ledger) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.version++
	l.chunks, l.count, l.whole, l.buckets, l.generations = other.chunks, other.count, other.whole, other.buckets, other.generations
	for _, c := range l.chunks {
		c.version = l.version
	}
}

// ledgerSnapshot is an immutable copy of the ledger.
type ledgerSnapshot struct {
	chunks []*chunk
	count  int
}

// all yields the rows.
func (f ledgerSnapshot) all() iter.Seq[*row] {
	return func(yield func(*row) bool) {
		for i := range f.count {
			if !yield(&f.chunks[i/chunkRows].rows[i%chunkRows]) {
				return
			}
		}
	}
}

// writeTo writes the number of rows, and then the first width bytes of each row.
func (f ledgerSnapshot) writeTo(w io.Writer, width int) (int64, error) {
	buf := binary.BigEndian.AppendUint32(make([]byte, 0, chunkRows*width), uint32(f.count))
	written := int64(0)
	for r := range f.all() {
		if len(buf)+width > cap(buf) {
			n, err := w.Write(buf)
			if written += int64(n); err != nil {
				return written, err
			}
			buf = buf[:0]
		}
		buf = append(buf, r[:width]...)
	}
	n, err := w.Write(buf)
	return written + int64(n), err
}

// readLedger reads the output of writeTo, which must end r. Each row must be valid in v.
func readLedger(r *bufio.Reader, v *View, width int) (*ledger, error) {
	var count uint32
	if err := binary.Read(r, binary.BigEndian, &count); err != nil || !v.Features().SharedLedgerRows() && int64(count) > int64(v.LedgerLimit()) {
		return nil, fmt.Errorf("ledger: %w", cloakroom.ErrMalformed)
	}
	l := &ledger{}
	for i := range count {
		var one row
		if _, err := io.ReadFull(r, one[:width]); err != nil {
			return nil, fmt.Errorf("ledger: cut short: %w", cloakroom.ErrMalformed)
		}
		if one.field() == sharedRow && (!v.Features().SharedLedgerRows() || one.shared() == 0) {
			return nil, fmt.Errorf("ledger: row %d: an invalid set of fields: %w", i, cloakroom.ErrMalformed)
		}
		e := one.erasure()
		if fault := e.Fault(v); fault != "" {
			return nil, fmt.Errorf("ledger: row %d: %s: %w", i, fault, cloakroom.ErrMalformed)
		}
		if l.find(one.key()) >= 0 {
			return nil, fmt.Errorf("ledger: row %d stands there twice: %w", i, cloakroom.ErrMalformed)
		}
		l.put(&one)
	}
	if _, err := r.ReadByte(); err != io.EOF {
		return nil, fmt.Errorf("ledger: bytes after the end: %w", cloakroom.ErrMalformed)
	}
	return l, nil
}

// Erasures yields the erasures in the ledger, each with at most one field. They come in insertion
// order, which is the same on every replica. It is safe for concurrent use and blocks no command.
func (m *Machine) Erasures() iter.Seq[Erasure] {
	rows := m.ledger.snapshot()
	return func(yield func(Erasure) bool) {
		for r := range rows.all() {
			e := r.erasure()
			if len(e.Fields) == 0 && !yield(e) {
				return
			}
			for one := range slices.Chunk(e.Fields, 1) {
				e.Fields = one
				if !yield(e) {
					return
				}
			}
		}
	}
}

// ErasureCount returns the number of rows in the ledger. It is safe for concurrent use.
func (m *Machine) ErasureCount() int { return m.ledger.len() }

// Erased returns the erasure of a whole subject, from the earliest generation that has one.
// It is safe for concurrent use.
func (m *Machine) Erased(shard cloakroom.ShardID, subject cloakroom.RecordToken) (Erasure, bool) {
	l := &m.ledger
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, generation := range l.generations {
		r := (&Erasure{Subject: subject, Shard: shard, Generation: generation}).row(cloakroom.SubjectField)
		if at := l.find(r.key()); at >= 0 {
			return l.at(at).erasure(), true
		}
	}
	return Erasure{}, false
}

// FieldErased reports whether the ledger has a row for a single field of a subject, and returns the latest generation
// with one. Every erasure with a receipt has such a row. It is safe for concurrent use.
func (m *Machine) FieldErased(shard cloakroom.ShardID, subject cloakroom.RecordToken) (generation uint32, erased bool) {
	fields := m.Load().Schema.Fields
	l := &m.ledger
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, generation := range slices.Backward(l.generations) {
		e := Erasure{Subject: subject, Shard: shard, Generation: generation}
		for i := range fields {
			if r := e.row(fields[i].Number); l.find(r.key()) >= 0 {
				return generation, true
			}
		}
	}
	return 0, false
}

// FieldErasures returns when each field of a subject was last erased with a receipt, in unix milliseconds. A field's row
// of another kind than [tombstone.FieldReceipt] counts only if no later shared row can have split it off.
// It is safe for concurrent use.
func (m *Machine) FieldErasures(shard cloakroom.ShardID, subject cloakroom.RecordToken) map[cloakroom.FieldNumber]int64 {
	fields := m.Load().Schema.Fields
	times := map[cloakroom.FieldNumber]int64{}
	l := &m.ledger
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, generation := range l.generations {
		e := Erasure{Subject: subject, Shard: shard, Generation: generation}
		var sharedIndex uint64
		shared := e.row(sharedRow)
		if at := l.find(shared.key()); at >= 0 {
			sharedIndex = l.at(at).index()
		}
		for i := range fields {
			number := fields[i].Number
			r := e.row(number)
			at := l.find(r.key())
			if at < 0 {
				continue
			}
			if own := l.at(at).erasure(); tombstone.KindOf(own.Version) == tombstone.FieldReceipt || own.Index > sharedIndex {
				times[number] = max(times[number], own.At)
			}
		}
	}
	return times
}
