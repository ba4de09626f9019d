// Package entry keeps the names of an earlier release.
//
// Deprecated: package node starts a node and joins it to its cluster. The parts are internal.
package entry

import (
	"crypto/ecdsa"
	"io"

	"cloakroom/cluster/directory"
	"cloakroom/node/internal/handover"
	"cloakroom/node/internal/membership"
	"cloakroom/node/internal/seal"
	"cloakroom/node/internal/self"
	"cloakroom/securemem"
)

// Deprecated: use the names in package node.
type (
	Network        = self.Network
	ShareFileError = seal.ShareFileError
)

// Deprecated: these types are internal to a node.
type (
	Consent  = membership.Consent
	Parties  = handover.Parties
	Refusal  = membership.Refusal
	Request  = handover.Request
	Settings = membership.JoinSettings
	Token    = membership.JoinToken
)

// Deprecated: these limits are internal to a node.
const (
	MaxAddresses = membership.MaxAddresses
	MaxTokenText = membership.MaxTokenText
	SecretBytes  = membership.JoinSecretBytes
)

// Deprecated: these errors are internal to a node.
var (
	ErrNotJoined = membership.ErrNotJoined
	ErrSealed    = handover.ErrDecrypt
	ErrToken     = membership.ErrToken
)

// Deprecated: Digest is internal to a node.
func Digest(ticket *[SecretBytes]byte) [32]byte { return membership.JoinDigest(ticket) }

// Deprecated: FingerprintOf is internal to a node.
func FingerprintOf(key *ecdsa.PublicKey) string { return membership.FingerprintOf(key) }

// Deprecated: Goal is internal to a node.
func Goal(token []byte, network *Network) (directory.ID, error) {
	return membership.ClusterOf(token, network)
}

// Deprecated: NewRequest is internal to a node.
func NewRequest() (*Request, error) { return handover.NewRequest() }

// Deprecated: NewTLSKey is internal to a node.
func NewTLSKey(random io.Reader) (*ecdsa.PrivateKey, []byte, error) {
	return membership.NewTLSKey(random)
}

// Deprecated: ParseToken is internal to a node.
func ParseToken(text []byte) (*Token, error) { return membership.ParseJoinToken(text) }

// Deprecated: Seal is internal to a node.
func Seal(mem *securemem.Memory, public []byte, parties Parties, blob *securemem.Secret) (encapsulated, sealed []byte, err error) {
	return handover.Encrypt(mem, public, parties, blob)
}

// Deprecated: Signed is internal to a node.
func Signed(secret *[SecretBytes]byte, bound [32]byte, request []byte) bool {
	return membership.JoinSigned(secret, bound, request)
}
