package peer

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"

	"cloakroom/cluster/cert"
)

// The hello exchange follows the TLS handshake. The dialler sends a hello, and the other side one
// answer. Each names its sender, and the receiver checks that name against the sender's certificate.
// In format 1, integers are big-endian, and a text is one byte of length and then that many bytes.
// Trailing bytes are an error.
//
// hello:
//
//	offset  size  content
//	0       4     "CRhi"
//	4       1     format, 1
//	5       1     kind: 1 calls, 2 calls of a guest, 3 raft, 4 gossip, 5 calls of
//	              a guest where a certificate may have expired, 6 calls of a
//	              newcomer
//	6       2     length of what follows
//	8       16    cluster
//	24      16    incarnation of the caller
//	40      16    incarnation that is wanted; zeros: any
//	56      8     boot number of the caller
//	64      1+n   node of the caller
//	        1+n   node that is wanted; empty: any (guests and newcomers only)
//	raft only:
//	        4     group
//	        4     generation
//	        1+n   destination replica
//	        1+n   source replica
//	all:
//	        28    [lineage, not zero; only with a proof]
//	        32    proof of the keys (proof.go); zeros from a guest
//
// answer:
//
//	offset  size  content
//	0       4     "CRok"
//	4       1     format, 1
//	5       1     0, or a refusal: then nothing follows
//	6       2     length of what follows
//	8       16    incarnation of the answerer
//	24      8     boot number of the answerer
//	32      4     group         \
//	36      4     generation     } of the hello; zeros and empty unless raft
//	40      1+n   replica       /
//	        1+n   node of the answerer
//	        28    [lineage, as above]
//	        32    proof of the keys; zeros for a guest
const (
	formatHello       = 1
	headBytes         = 8
	maxHandshakeBytes = 540 // bytes of a hello or an answer, including the header
	maxReplica        = 128 // bytes of a replica's ID

	helloMagic  = "CRhi"
	answerMagic = "CRok"
)

type kind uint8

const (
	calls kind = 1 + iota
	guest
	raft
	gossip
	expiredGuest
	newcomer        // the caller has the keys; its incarnation need not be registered
	unauthenticated // the caller has no certificate, and sends no hello
)

// member reports whether a connection of this kind is for members only.
func (k kind) member() bool { return k == calls || k == raft || k == gossip }

// needsProof reports whether both sides of a connection of this kind must prove that they have the
// cluster's keys.
func (k kind) needsProof() bool { return k.member() || k == newcomer }

// protocol returns the ALPN name for this kind. Guests and newcomers share the name of members' calls.
func (k kind) protocol() string {
	switch k {
	case raft:
		return "cloakroom-raft"
	case gossip:
		return "cloakroom-gossip"
	case expiredGuest:
		return "cloakroom-late"
	default:
		return "cloakroom-rpc"
	}
}

// class returns the kind under which a connection counts towards its node's limit. Guests count
// separately, so that an attacker with only a node's TLS key cannot evict that node's connections.
func (k kind) class() kind {
	switch k {
	case expiredGuest:
		return guest
	case newcomer:
		return calls
	default:
		return k
	}
}

type incarnation [16]byte

func (l incarnation) String() string { return hex.EncodeToString(l[:]) }

// parseIncarnation parses the ID of an incarnation: 32 lower-case hex digits.
func parseIncarnation(text string) (l incarnation, err error) {
	if err := checkIncarnation(text); err != nil {
		return l, err
	}
	_, err = hex.Decode(l[:], []byte(text))
	return l, err
}

// endpoint identifies the replica at one end of a raft connection.
type endpoint struct {
	group, generation uint32
	replica           string
}

type hello struct {
	kind        kind
	cluster     [16]byte
	incarnation incarnation
	boot        uint64
	node        string

	wantIncarnation incarnation // zero: any
	wantNode        string      // empty: any
	want            endpoint    // set only for Raft connections
	source          string      // raft only: replica

	lineage Lineage
	proof   [proofBytes]byte // all zeros in a guest's hello

	anyKey bool // not sent; accept any TLS key from the other node, for [Port.AnnounceLineage]
}

type answer struct {
	refusal     refusal // the other fields are set only if this is admitted
	incarnation incarnation
	boot        uint64
	node        string
	endpoint    endpoint
	lineage     Lineage
	proof       [proofBytes]byte // all zeros in an answer to a guest
}

func (h *hello) append(dst []byte) []byte {
	dst, from := beginMessage(dst, helloMagic, byte(h.kind))
	dst = append(dst, h.cluster[:]...)
	dst = append(dst, h.incarnation[:]...)
	dst = append(dst, h.wantIncarnation[:]...)
	dst = binary.BigEndian.AppendUint64(dst, h.boot)
	dst = appendText(dst, h.node)
	dst = appendText(dst, h.wantNode)
	if h.kind == raft {
		dst = binary.BigEndian.AppendUint32(dst, h.want.group)
		dst = binary.BigEndian.AppendUint32(dst, h.want.generation)
		dst = appendText(dst, h.want.replica)
		dst = appendText(dst, h.source)
	}
	dst = append(h.lineage.appendTo(dst), h.proof[:]...)
	return endMessage(dst, from)
}

func (a *answer) append(dst []byte) []byte {
	dst, from := beginMessage(dst, answerMagic, byte(a.refusal))
	if a.refusal == admitted {
		dst = append(dst, a.incarnation[:]...)
		dst = binary.BigEndian.AppendUint64(dst, a.boot)
		dst = binary.BigEndian.AppendUint32(dst, a.endpoint.group)
		dst = binary.BigEndian.AppendUint32(dst, a.endpoint.generation)
		dst = appendText(dst, a.endpoint.replica)
		dst = appendText(dst, a.node)
		dst = append(a.lineage.appendTo(dst), a.proof[:]...)
	}
	return endMessage(dst, from)
}

func beginMessage(dst []byte, magic string, what byte) ([]byte, int) {
	from := len(dst)
	dst = append(dst, magic...)
	return append(dst, formatHello, what, 0, 0), from
}

func endMessage(dst []byte, from int) []byte {
	binary.BigEndian.PutUint16(dst[from+6:], uint16(len(dst)-from-headBytes))
	return dst
}

func appendText(dst []byte, text string) []byte {
	return append(append(dst, byte(len(text))), text...)
}

var errHandshake = errors.New("malformed handshake")

// readMessage reads one handshake message. It returns byte 5 of the header (the kind or status) and the
// body. It never reads past the message, and checks the header before it reads the body.
func readMessage(r io.Reader, magic string, most int) (what byte, rest []byte, err error) {
	var head [headBytes]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return 0, nil, err
	}
	n := int(binary.BigEndian.Uint16(head[6:]))
	if string(head[:4]) != magic || head[4] != formatHello || n > most-headBytes {
		return 0, nil, errHandshake
	}
	rest = make([]byte, n)
	if _, err := io.ReadFull(r, rest); err != nil {
		return 0, nil, err
	}
	return head[5], rest, nil
}

func readHello(r io.Reader) (*hello, error) {
	what, rest, err := readMessage(r, helloMagic, maxHandshakeBytes)
	if err != nil {
		return nil, err
	}
	in := input{rest: rest}
	h := &hello{kind: kind(what)}
	in.fixed(h.cluster[:])
	in.fixed(h.incarnation[:])
	in.fixed(h.wantIncarnation[:])
	h.boot = in.uint64()
	h.node = in.node()
	h.wantNode = in.text(cert.MaxNodeName)
	if h.wantNode != "" && cert.CheckNode(h.wantNode) != nil {
		in.bad = true
	}
	switch h.kind {
	case calls, gossip:
		in.bad = in.bad || h.wantNode == ""
	case guest, expiredGuest, newcomer:
	case raft:
		in.bad = in.bad || h.wantNode == ""
		h.want = endpoint{group: in.uint32(), generation: in.uint32(), replica: in.replica()}
		h.source = in.replica()
	default:
		in.bad = true
	}
	h.lineage = in.lineage()
	in.fixed(h.proof[:])
	in.bad = in.bad || !h.kind.needsProof() && h.proof != [proofBytes]byte{}
	return h, in.done()
}

func readAnswer(r io.Reader) (*answer, error) {
	what, rest, err := readMessage(r, answerMagic, maxHandshakeBytes)
	if err != nil {
		return nil, err
	}
	in := input{rest: rest}
	a := &answer{refusal: refusal(what)}
	if a.refusal != admitted {
		in.bad = !a.refusal.known()
		return a, in.done()
	}
	in.fixed(a.incarnation[:])
	a.boot = in.uint64()
	a.endpoint = endpoint{group: in.uint32(), generation: in.uint32(), replica: in.text(maxReplica)}
	if a.endpoint.replica != "" && checkReplica(a.endpoint.replica) != nil {
		in.bad = true
	}
	a.node = in.node()
	a.lineage = in.lineage()
	in.fixed(a.proof[:])
	return a, in.done()
}

// input decodes the fields of a message. After the first error it returns only zero values.
type input struct {
	rest []byte
	bad  bool
}

func (in *input) take(n int) []byte {
	if in.bad || len(in.rest) < n {
		in.bad = true
		return nil
	}
	taken := in.rest[:n]
	in.rest = in.rest[n:]
	return taken
}

func (in *input) fixed(dst []byte) { copy(dst, in.take(len(dst))) }

func (in *input) uint32() uint32 {
	var raw [4]byte
	in.fixed(raw[:])
	return binary.BigEndian.Uint32(raw[:])
}

func (in *input) uint64() uint64 {
	var raw [8]byte
	in.fixed(raw[:])
	return binary.BigEndian.Uint64(raw[:])
}

func (in *input) text(most int) string {
	n := in.take(1)
	if n == nil || int(n[0]) > most {
		in.bad = true
		return ""
	}
	return string(in.take(int(n[0])))
}

func (in *input) node() string {
	name := in.text(cert.MaxNodeName)
	in.bad = in.bad || cert.CheckNode(name) != nil
	return name
}

func (in *input) replica() string {
	id := in.text(maxReplica)
	in.bad = in.bad || checkReplica(id) != nil
	return id
}

func (in *input) done() error {
	if in.bad || len(in.rest) > 0 {
		return errHandshake
	}
	return nil
}

// checkReplica returns an error if id is not a replica ID that a handshake can carry.
func checkReplica(id string) error {
	if id == "" || len(id) > maxReplica {
		return fmt.Errorf("replica ID: want 1 to %d characters", maxReplica)
	}
	for i := range len(id) {
		if id[i] <= ' ' || id[i] > '~' {
			return errors.New("replica ID: want printable ASCII without spaces")
		}
	}
	return nil
}
