package access

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"encoding/binary"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/node/internal/bearer"
	"cloakroom/node/internal/policy"
	"cloakroom/securemem"
)

// MaxGrantTTL is the longest lifetime of a browser grant.
const MaxGrantTTL = 10 * time.Minute

// BrowserGrant is what a browser may do in the name of a principal. No node stores it. Its text
// is Prefix and the base64url of a nonce and this, under XChaCha20-Poly1305:
//
//	offset  size  content; numbers are big-endian
//	0       16    the first half of the minter's credential; see [MinterOf]
//	16      16    to read: HashIDs of the people; to write: the pseudonym
//	32      8     HashOrigin
//	40      16    the fields, as two words of bits
//	56      8     the time of minting, in unix seconds
//	64      2     its lifetime in seconds
//	66      2     to read: the number of people; for a new person: the domain
//	68      1     kind
//	69      1     form, plus 128 for fresh
//	70      1     n
//	71      n     the purpose
//	71+n    …     the actor
//	        4     [only if the kind has bit 7: seconds for which the new person is provisional]
type BrowserGrant struct {
	GrantHeader
	Nonce          [16]byte // the nonce's first bytes identify the grant
	Purpose, Actor []byte
}

type GrantHeader struct {
	Minter, People [16]byte
	Origin         [8]byte
	Fields         policy.Fields
	Minted         int64
	Seconds        uint16
	Number         uint16
	Provisional    uint32 // seconds for which a new person waits for the claim; 0: an ordinary person
	Kind           GrantKind
	Form           policy.Form
	Fresh          bool // the grant's first reads are linearizable
}

type GrantKind uint8

const (
	Read GrantKind = iota + 1
	Create
	Update
)

const (
	Prefix      = "ckg1_"
	headerBytes = 71
	// MaxText is the room for purpose and actor in the longest bearer token.
	MaxText = (bearer.MaxTokenBytes-len(Prefix))*3/4 - securemem.NonceXBytes - securemem.TagBytes - headerBytes
)

func (g *GrantHeader) Expires() int64 { return g.Minted + int64(g.Seconds) }

// TextBytes returns how much of MaxText the grant takes.
func (g *BrowserGrant) TextBytes() int {
	return len(g.Purpose) + len(g.Actor) + 4*int(min(g.Provisional, 1))
}

// MinterOf returns the Minter field for a browser grant that is minted in view: the first 16 bytes of credential.
// The last 8 of them are XORed with the view's epoch, which [GrantHeader.Epoch] recovers.
func MinterOf(credential directory.Digest, view *directory.View) [16]byte {
	binary.BigEndian.PutUint64(credential[8:], binary.BigEndian.Uint64(credential[8:])^view.Epoch)
	return [16]byte(credential[:])
}

// Epoch returns the epoch of the view in which credential minted the grant, or 0 if that was below level 3.
func (g *GrantHeader) Epoch(credential directory.Digest) uint64 {
	return binary.BigEndian.Uint64(g.Minter[8:]) ^ binary.BigEndian.Uint64(credential[8:])
}

// Encrypt returns the text of the grant.
func (g *BrowserGrant) Encrypt(cipher *securemem.AEAD) []byte {
	const start = securemem.NonceXBytes
	b := make([]byte, start, start+headerBytes+g.TextBytes()+securemem.TagBytes)
	defer clear(b[:cap(b)])
	rand.Read(b)
	be, list := binary.BigEndian, byte(g.Form)
	if g.Fresh {
		list |= 128
	}
	b = append(append(append(b, g.Minter[:]...), g.People[:]...), g.Origin[:]...)
	b = be.AppendUint64(be.AppendUint64(be.AppendUint64(b, g.Fields[0]), g.Fields[1]), uint64(g.Minted))
	b = append(be.AppendUint16(be.AppendUint16(b, g.Seconds), g.Number), byte(g.Kind), list, byte(len(g.Purpose)))
	b = append(append(b, g.Purpose...), g.Actor...)
	if g.Provisional != 0 {
		b[start+68] |= 128
		b = be.AppendUint32(b, g.Provisional)
	}
	b = cipher.Seal(b[:start], b[:start], b[start:], []byte(Prefix))
	return base64.RawURLEncoding.AppendEncode(append(make([]byte, 0, bearer.MaxTokenBytes), Prefix...), b)
}

var grantEncoding = base64.RawURLEncoding.Strict()

// DecryptBrowserGrant returns the grant that a node of this cluster has encrypted, or nil.
func DecryptBrowserGrant(cipher *securemem.AEAD, text []byte) *BrowserGrant {
	const start = securemem.NonceXBytes
	text, isGrant := bytes.CutPrefix(text, []byte(Prefix))
	if !isGrant {
		return nil
	}
	encrypted, err := grantEncoding.AppendDecode(nil, text)
	if err != nil || len(encrypted) < start {
		return nil
	}
	defer clear(encrypted[:start]) // without its nonce, nobody can use a grant that is left in memory
	b, err := cipher.Open(encrypted[start:start], encrypted[:start], encrypted[start:], []byte(Prefix))
	if err != nil || len(b) < headerBytes || len(b) < headerBytes+int(b[70]) {
		return nil
	}
	defer clear(b[:headerBytes])
	be, rest := binary.BigEndian, b[headerBytes:]
	var provisional uint32
	if end := len(rest) - 4; b[68]&128 != 0 && end >= int(b[70]) {
		rest, provisional = rest[:end], be.Uint32(rest[end:])
	}
	return &BrowserGrant{Nonce: [16]byte(encrypted), Purpose: rest[:b[70]], Actor: rest[b[70]:], GrantHeader: GrantHeader{
		Minter:  [16]byte(b),
		People:  [16]byte(b[16:]),
		Origin:  [8]byte(b[32:]),
		Fields:  policy.Fields{be.Uint64(b[40:]), be.Uint64(b[48:])},
		Minted:  int64(be.Uint64(b[56:])),
		Seconds: be.Uint16(b[64:]),
		Number:  be.Uint16(b[66:]),
		Kind:    GrantKind(b[68] & 127),
		Form:    policy.Form(b[69] & 127),
		Fresh:   b[69]&128 != 0,

		Provisional: provisional,
	}}
}

// HashIDs returns the XOR of the AES encryptions of distinct ids. That is a keyed hash of a set
// (Clarke et al., "Incremental Multiset Hash Functions", 2003: MSet-XOR-Hash). It needs no
// nonce, because nobody sees it outside an encrypted grant. Sorting and SHA-256 would add a
// quarter to a resolve (BenchmarkPageOf100 in package node).
func HashIDs(cipher *securemem.Block, ids []cloakroom.Pseudonym) (hash [16]byte) {
	blocks := make([]cloakroom.RecordToken, len(ids))
	defer clear(blocks)
	cipher.EncryptAll(securemem.ViewBlocks(blocks), securemem.ViewBlocks(ids))
	for i := range blocks {
		subtle.XORBytes(hash[:], hash[:], blocks[i][:])
	}
	return hash
}

func HashOrigin(origin []byte) [8]byte {
	sum := sha256.Sum256(origin) // not secret: an origin
	return [8]byte(sum[:])
}

func (k GrantKind) Action() actions.Action {
	return [...]actions.Action{Read: actions.Resolve, Create: actions.Deposit, Update: actions.Update}[k]
}
