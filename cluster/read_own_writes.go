package cluster

import (
	"encoding/binary"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
)

// ownWrites remembers which records of one shard this node has written lately, so that its reads under a lease see those
// writes. One index for the whole shard would do, but during writes it would send nearly every read to the leader.
type ownWrites struct {
	mu    sync.Mutex // serializes the writers; readers take no lock
	table atomic.Pointer[writeTable]
}

// writeTable maps record tokens to the log index of their last write. It may name a later index, but never an earlier one.
type writeTable struct {
	generation uint32
	until      atomic.Int64  // the uptime from which every valid lease covers all writes in the table
	newest     atomic.Uint64 // the highest index
	// evicted is the highest index that has lost its entry to another token. It is raised before the entry is replaced,
	// and read after the entries.
	evicted atomic.Uint64
	entries [1024]atomic.Uint64 // an index, followed by a token's fingerprint
}

const fingerprintBits = 16

// entry returns the entry and the fingerprint of a token. Tokens are pseudorandom, so they need no hash.
func (t *writeTable) entry(token *cloakroom.RecordToken) (entry *atomic.Uint64, fingerprint uint16) {
	position := int(binary.LittleEndian.Uint16(token[:])) % len(t.entries)
	return &t.entries[position], binary.LittleEndian.Uint16(token[2:])
}

// note records that commands were applied at an index. now is the uptime, and lease the length of a read lease.
func (w *ownWrites) note(at cloakroom.Index, commands []command.Command, now, lease time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	t := w.table.Load()
	if t != nil && t.generation > at.Generation {
		return
	}
	if t == nil || t.generation < at.Generation || t.expired(now) {
		t = &writeTable{generation: at.Generation}
	}
	t.until.Store(max(t.until.Load(), int64(now+lease)))
	t.newest.Store(max(t.newest.Load(), at.Index))
	for i := range commands {
		c := &commands[i]
		t.set(&c.Subject, at.Index)
		for k := range c.Fields {
			t.set(&c.Fields[k].Token, at.Index)
		}
		for k := range c.Links {
			t.set(&c.Links[k].Token, at.Index)
		}
	}
	w.table.Store(t)
}

func (t *writeTable) expired(now time.Duration) bool { return int64(now) >= t.until.Load() }

func (t *writeTable) set(token *cloakroom.RecordToken, index uint64) {
	entry, fingerprint := t.entry(token)
	old := entry.Load()
	if uint16(old) == fingerprint {
		index = max(index, old>>fingerprintBits)
	} else {
		t.evicted.Store(max(t.evicted.Load(), old>>fingerprintBits))
	}
	entry.Store(index<<fingerprintBits | uint64(fingerprint))
}

// indexOf returns an index that covers every write of tokens in the table.
func (t *writeTable) indexOf(tokens []cloakroom.RecordToken) (index uint64) {
	for i := range tokens {
		entry, fingerprint := t.entry(&tokens[i])
		if e := entry.Load(); uint16(e) == fingerprint {
			index = max(index, e>>fingerprintBits)
		}
	}
	return max(index, t.evicted.Load())
}

// ownIndex returns an index that covers this node's writes of the tokens of part i. It may return 0 instead of one that is
// at most applied.
func (r *readOp) ownIndex(i int, applied uint64) uint64 {
	p := &r.parts[i]
	t := r.reader.ownWrites[p.Shard].table.Load()
	if t == nil || t.newest.Load() <= applied || len(p.Tokens) == 0 {
		return 0
	}
	if t.generation != r.shards[i].Generation.Load() {
		return 0
	}
	index := t.indexOf(p.Tokens)
	if index <= applied || t.expired(r.reader.local.Uptime()) {
		return 0
	}
	return index
}
