package subjects

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"encoding/binary"

	"cloakroom"
	"cloakroom/node/api"
	"cloakroom/node/policy"
	"cloakroom/securemem"
)

// browserGrant is what a browser may do in the name of a principal. No node stores it. Its text
// is grantPrefix and the base64url of a nonce and this, under XChaCha20-Poly1305:
//
//	offset  size  content; numbers are big-endian
//	0       16    the first half of the minter's credential
//	16      16    to read: hashIDs of the people; to write: the pseudonym
//	32      8     hashOrigin
//	40      16    the fields, as two words of bits
//	56      8     the time of minting, in unix seconds
//	64      2     its lifetime in seconds
//	66      2     to read: the number of people; for a new person: the domain
//	68      1     kind
//	69      1     form, plus 128 for fresh
//	70      1     n
//	71      n     the purpose
//	71+n    …     the actor
type browserGrant struct {
	grantHeader
	nonce          [16]byte // its first bytes name the grant
	purpose, actor []byte
}

type grantHeader struct {
	minter, people [16]byte
	origin         [8]byte
	fields         policy.Fields
	minted         int64
	seconds        uint16
	number         uint16
	kind           grantKind
	form           policy.Form
	fresh          bool // its first reads are linearizable
}

type grantKind uint8

const (
	grantRead grantKind = iota + 1
	grantCreate
	grantUpdate
)

const (
	grantPrefix      = "ckg1_"
	grantHeaderBytes = 71
	// maxGrantText is the room for purpose and actor in the longest bearer token.
	maxGrantText = (api.MaxTokenBytes-len(grantPrefix))*3/4 - securemem.NonceXBytes - securemem.TagBytes - grantHeaderBytes
)

func (g *grantHeader) expires() int64 { return g.minted + int64(g.seconds) }

// seal returns the text of the grant.
func (g *browserGrant) seal(cipher *securemem.AEAD) []byte {
	const start = securemem.NonceXBytes
	b := make([]byte, start, start+grantHeaderBytes+len(g.purpose)+len(g.actor)+securemem.TagBytes)
	defer clear(b[:cap(b)])
	rand.Read(b) //nolint:errcheck // it never fails
	be, flags := binary.BigEndian, byte(g.form)
	if g.fresh {
		flags |= 128
	}
	b = append(append(append(b, g.minter[:]...), g.people[:]...), g.origin[:]...)
	b = be.AppendUint64(be.AppendUint64(be.AppendUint64(b, g.fields[0]), g.fields[1]), uint64(g.minted))
	b = append(be.AppendUint16(be.AppendUint16(b, g.seconds), g.number), byte(g.kind), flags, byte(len(g.purpose)))
	b = append(append(b, g.purpose...), g.actor...)
	b = cipher.Seal(b[:start], b[:start], b[start:], []byte(grantPrefix))
	return base64.RawURLEncoding.AppendEncode(append(make([]byte, 0, api.MaxTokenBytes), grantPrefix...), b)
}

var grantEncoding = base64.RawURLEncoding.Strict()

// openGrant returns the grant that a node of this cluster has sealed, or nil.
func openGrant(cipher *securemem.AEAD, text []byte) *browserGrant {
	const start = securemem.NonceXBytes
	text, isGrant := bytes.CutPrefix(text, []byte(grantPrefix))
	if !isGrant {
		return nil
	}
	sealed, err := grantEncoding.AppendDecode(nil, text)
	if err != nil || len(sealed) < start {
		return nil
	}
	defer clear(sealed[:start]) // without its nonce, nobody can use a grant that is left in memory
	b, err := cipher.Open(sealed[start:start], sealed[:start], sealed[start:], []byte(grantPrefix))
	if err != nil || len(b) < grantHeaderBytes || len(b) < grantHeaderBytes+int(b[70]) {
		return nil
	}
	defer clear(b[:grantHeaderBytes])
	be, rest := binary.BigEndian, b[grantHeaderBytes:]
	return &browserGrant{nonce: [16]byte(sealed), purpose: rest[:b[70]], actor: rest[b[70]:], grantHeader: grantHeader{
		minter: [16]byte(b), people: [16]byte(b[16:]), origin: [8]byte(b[32:]), fields: policy.Fields{be.Uint64(b[40:]), be.Uint64(b[48:])},
		minted: int64(be.Uint64(b[56:])), seconds: be.Uint16(b[64:]), number: be.Uint16(b[66:]),
		kind: grantKind(b[68]), form: policy.Form(b[69] & 127), fresh: b[69]&128 != 0}}
}

// hashIDs returns the XOR of the AES encryptions of distinct ids. That is a keyed hash of a set
// (Clarke et al., "Incremental Multiset Hash Functions", 2003: MSet-XOR-Hash). It needs no
// nonce, because nobody sees it outside a sealed grant. Sorting and SHA-256 would add a
// quarter to a resolve (BenchmarkPageOf100 in package node).
func hashIDs(cipher *securemem.Block, ids []cloakroom.Pseudonym) (hash [16]byte) {
	blocks := make([]cloakroom.Token, len(ids))
	defer clear(blocks)
	cipher.EncryptAll(securemem.ViewBlocks(blocks), securemem.ViewBlocks(ids))
	for i := range blocks {
		subtle.XORBytes(hash[:], hash[:], blocks[i][:])
	}
	return hash
}

func hashOrigin(origin []byte) [8]byte {
	sum := sha256.Sum256(origin)
	return [8]byte(sum[:])
}
