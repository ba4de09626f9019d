package audit

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"hash"
	"strconv"
)

// Head identifies the state of a log: the number of its latest entry, and a hash that covers
// that entry and all earlier ones. The zero Head belongs to an empty log. A Head that is stored
// elsewhere later proves that no entry up to it was changed, removed or inserted since.
type Head struct {
	Seq  uint64
	Hash [sha256.Size]byte
}

// A line ends with its number and its hash:
//
//	…,"seq":7,"hash":"64 hex digits"}
//
// where hash = SHA-256(hash of the line before ‖ this line up to its
// ,"hash" member), and 32 zero bytes stand for the line before the first.
const (
	seqKey  = `,"seq":`
	hashKey = `,"hash":"`
	lineEnd = `"}`
)

// restartMember stands before the number of the first entry that a process adds to an existing log. That process knows
// the earlier entries only from the file, so its heads do not prove them.
const restartMember = `,"restart":true`

// followsRestart reports whether an entry has the [restartMember].
func followsRestart(covered []byte) bool {
	return bytes.HasSuffix(bytes.TrimRight(covered, "0123456789"), []byte(restartMember+seqKey))
}

// chain adds the sequence number and the hash to each line.
type chain struct {
	head    Head
	restart uint64 // number of the entry that gets the [restartMember]; 0: none
	digest  hash.Hash
	sum     [sha256.Size]byte // scratch; a local would escape through the hash.Hash interface
}

func newChain(after Head) chain { return chain{head: after, digest: sha256.New()} } // not secret: lines of the log

// append appends line to dst, followed by its number, its hash and a newline. line comes from
// [encoder.line].
func (c *chain) append(dst, line []byte) []byte {
	start := len(dst)
	dst = append(dst, line...)
	if c.head.Seq+1 == c.restart {
		dst = append(dst, restartMember...)
	}
	dst = append(dst, seqKey...)
	dst = strconv.AppendUint(dst, c.head.Seq+1, 10)
	c.head = c.next(dst[start:])
	dst = append(dst, hashKey...)
	dst = hex.AppendEncode(dst, c.head.Hash[:])
	return append(dst, lineEnd+"\n"...)
}

// next returns the head after the next line. covered is that line up to its hash member.
func (c *chain) next(covered []byte) Head {
	c.digest.Reset()
	c.sum = c.head.Hash
	c.digest.Write(c.sum[:])
	c.digest.Write(covered)
	c.digest.Sum(c.sum[:0])
	return Head{Seq: c.head.Seq + 1, Hash: c.sum}
}

// splitLine returns the part of a line that its hash covers, and the head that the line states.
// ok is false if the line is truncated or is not an audit line.
func splitLine(line []byte) (covered []byte, stated Head, ok bool) {
	const tail = len(hashKey) + 2*sha256.Size + len(lineEnd)
	at := len(line) - tail
	if at < 0 || !bytes.HasPrefix(line[at:], []byte(hashKey)) || !bytes.HasSuffix(line, []byte(lineEnd)) {
		return nil, Head{}, false
	}
	if _, err := hex.Decode(stated.Hash[:], line[at+len(hashKey):len(line)-len(lineEnd)]); err != nil {
		return nil, Head{}, false
	}
	covered = line[:at]
	key := bytes.LastIndex(covered, []byte(seqKey))
	if key < 0 {
		return nil, Head{}, false
	}
	seq, err := strconv.ParseUint(string(covered[key+len(seqKey):]), 10, 64)
	stated.Seq = seq
	return covered, stated, err == nil && seq > 0
}
