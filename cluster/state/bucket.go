package state

import (
	"encoding/binary"
	"math/bits"

	"cloakroom"
	"cloakroom/securemem"
)

// bucketEntries is how many entries fit into a bucket of one cache line.
const bucketEntries = 12

// bucket is one cache line of the index, off the Go heap. An entry consists of a tag (the last
// byte of the token), two flags, and a reference to the cell that holds the rest of the token and
// the record. Integers are little-endian.
//
//	offset  size  content
//	0       12    tags
//	12      4     flag bits: 0–11 the entry's cell is padded, 12–23 the entry
//	              is a subject record, 24–31 how many entries whose first
//	              choice is this bucket are in their second choice
//	16      48    12 references; 0: no entry
type bucket [bucketBytes]byte

const (
	bucketBytes = 64
	flagsAt     = bucketEntries
	refsAt      = flagsAt + 4
)

const (
	subjectShift  = 12
	overflowShift = 24
	maxOverflows  = 0xff // a count that reaches this value stays there
)

// flags holds the two flags of an index entry.
type flags uint8

const (
	padded  flags = 1 << 0 // the cell is longer than its content
	subject flags = 1 << 1 // the record is that of a subject, a secondary pseudonym or a handle, not of a field
)

func (b *bucket) tag(i int) byte { return b[i] }

func (b *bucket) ref(i int) securemem.Ref {
	return securemem.Ref(binary.LittleEndian.Uint32(b[refsAt+4*i:]))
}

func (b *bucket) flagBits() uint32            { return binary.LittleEndian.Uint32(b[flagsAt:]) }
func (b *bucket) setFlagBits(flagBits uint32) { binary.LittleEndian.PutUint32(b[flagsAt:], flagBits) }

func (b *bucket) flags(i int) flags {
	flagBits := b.flagBits()
	return flags(flagBits>>i&1) | flags(flagBits>>(i+subjectShift)&1)<<1
}

func (b *bucket) set(i int, tag byte, ref securemem.Ref, m flags) {
	b[i] = tag
	binary.LittleEndian.PutUint32(b[refsAt+4*i:], uint32(ref))
	flagBits := b.flagBits() &^ (1<<i | 1<<(i+subjectShift))
	b.setFlagBits(flagBits | uint32(m&padded)<<i | uint32(m&subject)>>1<<(i+subjectShift))
}

func (b *bucket) clear(i int) { b.set(i, 0, 0, 0) }

// free returns the last free position in the bucket, or -1. [segment.copyTo] fills from the front.
func (b *bucket) free() int {
	for m := b.match(0); m != 0; {
		i := bits.Len32(m) - 1
		if b.ref(i) == 0 {
			return i
		}
		m &^= 1 << i
	}
	return -1
}

// overflows returns how many entries have this bucket as their first choice but are stored in their
// second. While it is 0, a lookup can skip the second bucket.
func (b *bucket) overflows() uint32 { return b.flagBits() >> overflowShift }

func (b *bucket) addOverflow() {
	if b.overflows() != maxOverflows {
		b.setFlagBits(b.flagBits() + 1<<overflowShift)
	}
}

// removeOverflow decrements the overflow count, unless it is saturated: the true count may then be higher.
func (b *bucket) removeOverflow() {
	if b.overflows() != maxOverflows {
		b.setFlagBits(b.flagBits() - 1<<overflowShift)
	}
}

// match returns the positions that have the given tag, as bits 0–11. Free positions have tag 0, so
// they can match too.
func (b *bucket) match(tag byte) uint32 {
	const ones = 0x0101010101010101
	want := uint64(tag) * ones
	low := zeroBytes(binary.LittleEndian.Uint64(b[0:8]) ^ want)
	high := zeroBytes(uint64(binary.LittleEndian.Uint32(b[8:12])) ^ want)
	return low | high<<8&0xfff
}

// zeroBytes returns a bit for each byte of x that is zero.
func zeroBytes(x uint64) uint32 {
	const low7 = 0x7f7f7f7f7f7f7f7f
	zero := ^((x&low7 + low7) | x | low7) >> 7 // 1 in each zero byte
	return uint32(zero * 0x0102040810204080 >> 56)
}

// key is a token together with the values that locate it in the index.
type key struct {
	token  cloakroom.RecordToken
	prefix uint32 // its first bits choose the segment
	hash   uint64 // its halves choose the two buckets
}

func newKey(token *cloakroom.RecordToken) key {
	return key{*token, binary.BigEndian.Uint32(token[0:4]), hashToken(token)}
}

// tag returns the byte of the token that is stored in the bucket.
func tag(token *cloakroom.RecordToken) byte { return token[len(token)-1] }

// hashToken mixes a token into 64 bits. Tokens are normally random already. The multiplication
// keeps a segment usable when they are not (in tests, or from a foreign proposer), and makes the
// choice of buckets independent of the choice of segment.
func hashToken(token *cloakroom.RecordToken) uint64 {
	hi, lo := bits.Mul64(
		binary.LittleEndian.Uint64(token[0:8])^0x9e3779b97f4a7c15,
		binary.LittleEndian.Uint64(token[8:16])^0xd6e8feb86659fd93)
	return hi ^ lo
}
