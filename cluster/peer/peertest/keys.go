package peertest

import (
	"crypto/hmac"
	"crypto/sha256"
)

// Keys stands for the keys of a cluster: [Keys.Prove] is for peer.Config.Prove.
type Keys string

// Prove returns the HMAC-SHA-256 of statement under k. ok is always true.
func (k Keys) Prove(statement []byte) (proof [32]byte, ok bool) {
	mac := hmac.New(sha256.New, []byte(k))
	mac.Write(statement)
	mac.Sum(proof[:0])
	return proof, true
}
