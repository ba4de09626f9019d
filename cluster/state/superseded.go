package state

import (
	"encoding/binary"

	"cloakroom"
	"cloakroom/cluster/command"
)

// maxSuperseded is how many superseded writes a shard remembers.
const maxSuperseded = 4096

// superseded is a ring buffer with the idempotency keys of writes that later writes have followed.
// The subject record holds only the key of its last write, but a retry that arrives after another
// write must neither undo that write nor bring back erased data. The buffer is part of the
// replicated state, so all replicas evict the same keys.
type superseded struct {
	limit  int
	writes []supersededWrite     // ring of at most limit writes; when it is full, the oldest is at next
	next   int                   // position of the next write
	newest map[supersededKey]int // position of the newest write with each key
}

type supersededKey struct {
	subject cloakroom.RecordToken
	tag     command.KeyTag
}

type supersededWrite struct {
	supersededKey
	version cloakroom.Version
}

// add remembers a write.
func (p *superseded) add(w supersededWrite) {
	if p.newest == nil {
		p.newest = make(map[supersededKey]int)
	}
	if len(p.writes) < p.limit {
		p.writes = append(p.writes, w)
	} else {
		if old := p.writes[p.next].supersededKey; p.newest[old] == p.next {
			delete(p.newest, old)
		}
		p.writes[p.next] = w
	}
	p.newest[w.supersededKey] = p.next
	p.next = (p.next + 1) % p.limit
}

// find returns the version that the write with the given key tag produced, if it is remembered.
func (p *superseded) find(subject *cloakroom.RecordToken, tag command.KeyTag) (cloakroom.Version, bool) {
	if tag == (command.KeyTag{}) || len(p.writes) == 0 {
		return cloakroom.Version{}, false
	}
	at, known := p.newest[supersededKey{*subject, tag}]
	if !known {
		return cloakroom.Version{}, false
	}
	return p.writes[at].version, true
}

// list returns all writes, oldest first.
func (p *superseded) list() []supersededWrite {
	from := 0
	if len(p.writes) == p.limit {
		from = p.next
	}
	return append(append(make([]supersededWrite, 0, len(p.writes)), p.writes[from:]...), p.writes[:from]...)
}

// supersededBytes is the length of one write in a stream: subject token, key tag, version.
const supersededBytes = 16 + 8 + 8

func (w *supersededWrite) append(dst []byte) []byte {
	return append(append(append(dst, w.subject[:]...), w.tag[:]...), w.version[:]...)
}

func decodeSuperseded(b *[supersededBytes]byte) (w supersededWrite, ok bool) {
	w.subject = cloakroom.RecordToken(b[:16])
	w.tag = command.KeyTag(b[16:24])
	w.version = cloakroom.Version(b[24:])
	return w, binary.BigEndian.Uint64(b[16:24]) != 0
}
