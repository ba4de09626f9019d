package peer

import (
	"crypto/subtle"
	"errors"
)

// A certificate proves only a node's name, and an incarnation ID is not secret. Only the cluster's keys
// prove membership. So each side of a connection sends a proof: the MAC ([Config.Prove]) of this statement:
//
//	offset  size  content
//	0       1     1: made by the dialler, 2: by the answering side
//	1       32    exporter of this TLS connection ([Peer.Bound])
//	33      …     the hello; without its proof in the dialler's statement
//	        …     2 only: the answer without its proof
//
// The exporter differs on every connection, even with a man in the middle, so a proof cannot be
// replayed. The first byte prevents one side's proof from being reflected as the other's. Hello and
// answer name both nodes and both incarnations (a raft connection is for a replica, in any incarnation).
const (
	byDialler  byte = 1
	byAnswerer byte = 2

	proofBytes = 32 // the proof ends each hello and answer
)

// statement returns the bytes that the proof in message covers. before is the other side's preceding
// message, or nil.
func statement(by byte, bound [32]byte, before, message []byte) []byte {
	s := make([]byte, 0, 1+len(bound)+len(before)+len(message))
	s = append(append(s, by), bound[:]...)
	return append(append(s, before...), message[:len(message)-proofBytes]...)
}

var errSealed = errors.New("this node has no keys, and cannot prove that it is one of the cluster")

// sign writes the proof into the last bytes of an encoded hello or answer.
func (p *Port) sign(by byte, bound [32]byte, before, message []byte) error {
	proof, ok := p.cfg.Prove(statement(by, bound, before, message))
	if !ok {
		return errSealed
	}
	copy(message[len(message)-proofBytes:], proof[:])
	return nil
}

// verify checks the proof in an encoded hello or answer.
func (p *Port) verify(by byte, bound [32]byte, before, message []byte) refusal {
	want, ok := p.cfg.Prove(statement(by, bound, before, message))
	switch {
	case !ok:
		return refusedSealed
	case subtle.ConstantTimeCompare(want[:], message[len(message)-proofBytes:]) != 1:
		return refusedProof
	}
	return admitted
}
