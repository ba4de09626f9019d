// Package entry keeps the names of an earlier release.
//
// Deprecated: package node starts a node and joins it to its cluster. The parts are internal.
package entry

import (
	"crypto/ecdsa"
	"io"

	"cloakroom/cluster/directory"
	"cloakroom/node/internal/addrbook"
	"cloakroom/node/internal/certs"
	"cloakroom/node/internal/handover"
	"cloakroom/node/internal/join"
	"cloakroom/node/internal/local"
	"cloakroom/node/internal/unseal"
	"cloakroom/node/internal/verdicts"
	"cloakroom/securemem"
)

// Deprecated: use the names in package node.
type (
	Network        = local.Network
	ShareFileError = unseal.ShareFileError
)

// Deprecated: these types are internal to a node.
type (
	Consent  = addrbook.Consent
	Parties  = handover.Parties
	Refusal  = verdicts.Refusal
	Request  = handover.Request
	Settings = join.Settings
	Token    = join.Token
)

// Deprecated: these limits are internal to a node.
const (
	MaxAddresses = join.MaxAddresses
	MaxTokenText = join.MaxTokenText
	SecretBytes  = join.SecretBytes
)

// Deprecated: these errors are internal to a node.
var (
	ErrNotJoined = join.ErrNotJoined
	ErrSealed    = handover.ErrSealed
	ErrToken     = join.ErrToken
)

// Deprecated: Digest is internal to a node.
func Digest(ticket *[SecretBytes]byte) [32]byte { return join.Digest(ticket) }

// Deprecated: FingerprintOf is internal to a node.
func FingerprintOf(key *ecdsa.PublicKey) string { return certs.FingerprintOf(key) }

// Deprecated: Goal is internal to a node.
func Goal(token []byte, network *Network) (directory.ID, error) {
	return join.ClusterOf(token, network)
}

// Deprecated: NewRequest is internal to a node.
func NewRequest() (*Request, error) { return handover.NewRequest() }

// Deprecated: NewTLSKey is internal to a node.
func NewTLSKey(random io.Reader) (*ecdsa.PrivateKey, []byte, error) { return certs.NewTLSKey(random) }

// Deprecated: ParseToken is internal to a node.
func ParseToken(text []byte) (*Token, error) { return join.ParseToken(text) }

// Deprecated: Seal is internal to a node.
func Seal(mem *securemem.Memory, public []byte, parties Parties, blob *securemem.Secret) (encapsulated, sealed []byte, err error) {
	return handover.Seal(mem, public, parties, blob)
}

// Deprecated: Signed is internal to a node.
func Signed(secret *[SecretBytes]byte, bound [32]byte, request []byte) bool {
	return join.Signed(secret, bound, request)
}
