package membership

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"time"

	"cloakroom/securemem"
)

// JoinSecretBytes is the length of the secret in a join token, and of the ticket.
const JoinSecretBytes = 32

const (
	// MaxAddresses bounds the addresses in a token.
	MaxAddresses = 8
	// maxAddress bounds one address, in bytes: a host name of 255, and ":65535".
	maxAddress = 261

	tokenPrefix = "cloakroom-join-1."
	tokenHead   = 121
	tokenCheck  = 4
	// MaxTokenText bounds the text of a token, in bytes.
	MaxTokenText = len(tokenPrefix) + ((tokenHead+MaxAddresses*(2+maxAddress)+tokenCheck)*4+2)/3
)

// JoinToken is a join token, which lets one node join, once. Its text is "cloakroom-join-1." followed by these
// bytes in base64url without padding:
//
//	offset  size  content
//	0       16    cluster
//	16      32    pin: SHA-256 of the SubjectPublicKeyInfo of the cluster's CA key
//	48      8     expiry, Unix seconds, big-endian
//	56      32    ticket
//	88      32    secret
//	120     1     number of addresses, 1 to 8
//	121     2+n   each: its length, big-endian, and host:port of a cluster port
//	        4     the first bytes of SHA-256 of all the above, to detect copying mistakes
//
// A joining node sends only the ticket, and signs its request with the secret. Every node with the keys can
// derive the secret from the ticket. The ticket alone is useless, so an attacker who has stolen a node's
// TLS key cannot collect join tokens.
type JoinToken struct {
	Cluster   [16]byte
	Pin       [32]byte
	Expires   time.Time
	Addresses []string
	Ticket    [JoinSecretBytes]byte
	Secret    [JoinSecretBytes]byte
}

var (
	// ErrToken is returned by [ParseJoinToken] for a text that is not a join token.
	ErrToken = errors.New(
		"not a join token, or a damaged one: give the whole line that 'cloakroom join-token create' printed")

	encoding = base64.RawURLEncoding.Strict()
)

// Append appends the text of t to dst.
func (t *JoinToken) Append(dst []byte) ([]byte, error) {
	if len(t.Addresses) < 1 || len(t.Addresses) > MaxAddresses {
		return dst, fmt.Errorf("encode join token: %d addresses: want 1 to %d", len(t.Addresses), MaxAddresses)
	}
	raw := make([]byte, 0, MaxTokenText)
	defer func() { clear(raw[:cap(raw)]) }()
	raw = append(raw, t.Cluster[:]...)
	raw = append(raw, t.Pin[:]...)
	raw = binary.BigEndian.AppendUint64(raw, uint64(t.Expires.Unix()))
	raw = append(raw, t.Ticket[:]...)
	raw = append(raw, t.Secret[:]...)
	raw = append(raw, byte(len(t.Addresses)))
	for _, addr := range t.Addresses {
		if addr == "" || len(addr) > maxAddress {
			return dst, fmt.Errorf("encode join token: an address of %d bytes", len(addr))
		}
		raw = binary.BigEndian.AppendUint16(raw, uint16(len(addr)))
		raw = append(raw, addr...)
	}
	sum := securemem.SHA256(raw)
	raw = append(raw, sum[:tokenCheck]...)
	return encoding.AppendEncode(append(dst, tokenPrefix...), raw), nil
}

// ParseJoinToken parses the text of a join token, ignoring surrounding white space. It returns [ErrToken]
// for any text that [JoinToken.Append] could not have written.
func ParseJoinToken(text []byte) (*JoinToken, error) {
	text = bytes.TrimSpace(text)
	coded, found := bytes.CutPrefix(text, []byte(tokenPrefix))
	if !found || len(text) > MaxTokenText {
		return nil, ErrToken
	}
	raw := make([]byte, encoding.DecodedLen(len(coded)))
	defer clear(raw)
	n, err := encoding.Decode(raw, coded)
	if err != nil || n < tokenHead+tokenCheck || encoding.EncodedLen(n) != len(coded) { // Decode skips line breaks
		return nil, ErrToken
	}
	body := raw[:n-tokenCheck]
	check := raw[n-tokenCheck : n]
	if sum := securemem.SHA256(body); !bytes.Equal(sum[:tokenCheck], check) {
		return nil, ErrToken
	}
	t := &JoinToken{
		Cluster: [16]byte(body),
		Pin:     [32]byte(body[16:]),
		Ticket:  [JoinSecretBytes]byte(body[56:]),
		Secret:  [JoinSecretBytes]byte(body[88:]),
	}
	expires := int64(binary.BigEndian.Uint64(body[48:]))
	t.Expires = time.Unix(expires, 0)
	if expires < 0 {
		return nil, ErrToken
	}
	if t.Addresses, err = parseAddresses(int(body[tokenHead-1]), body[tokenHead:]); err != nil {
		return nil, err
	}
	return t, nil
}

// parseAddresses reads count addresses, each after its length. They must fill rest exactly.
func parseAddresses(count int, rest []byte) ([]string, error) {
	if count < 1 || count > MaxAddresses {
		return nil, ErrToken
	}
	addresses := make([]string, count)
	for i := range addresses {
		if len(rest) < 2 {
			return nil, ErrToken
		}
		n := int(binary.BigEndian.Uint16(rest))
		rest = rest[2:]
		if n == 0 || n > maxAddress || n > len(rest) {
			return nil, ErrToken
		}
		addresses[i] = string(rest[:n])
		rest = rest[n:]
	}
	if len(rest) > 0 {
		return nil, ErrToken
	}
	return addresses, nil
}

// Wipe clears ticket and secret.
func (t *JoinToken) Wipe() {
	clear(t.Ticket[:])
	clear(t.Secret[:])
}

// JoinDigest returns a domain-separated hash of the ticket. The MAC of this hash under the cluster's key is the
// token's secret. The separation keeps a bearer token from passing as a join token, and vice versa.
func JoinDigest(ticket *[JoinSecretBytes]byte) [32]byte {
	return securemem.SHA256([]byte("cloakroom/v1/join-token\x00"), ticket[:])
}

// Sign overwrites the last 32 bytes of request with a proof that the sender has the secret. The proof is the
// HMAC-SHA-256, under the secret, of bound and the rest of the request. bound is the TLS exporter value, so
// the proof is valid on that connection only.
func (t *JoinToken) Sign(bound [32]byte, request []byte) {
	proof := requestProof(&t.Secret, bound, request)
	copy(request[len(request)-len(proof):], proof[:])
}

// JoinSigned reports whether request ends with a valid proof from [JoinToken.Sign].
func JoinSigned(secret *[JoinSecretBytes]byte, bound [32]byte, request []byte) bool {
	if len(request) < JoinSecretBytes {
		return false
	}
	proof := requestProof(secret, bound, request)
	return subtle.ConstantTimeCompare(proof[:], request[len(request)-len(proof):]) == 1
}

// requestProof returns the proof that [JoinToken.Sign] describes.
func requestProof(secret *[JoinSecretBytes]byte, bound [32]byte, request []byte) (proof [JoinSecretBytes]byte) {
	securemem.Do(func() {
		mac := hmac.New(sha256.New, secret[:]) // wiped: by the next garbage collection
		mac.Write(bound[:])
		mac.Write(request[:len(request)-JoinSecretBytes])
		mac.Sum(proof[:0])
	})
	return proof
}

const concealed = "[secret]"

// Format writes "[secret]" for every verb.
func (*JoinToken) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, concealed) }

// LogValue returns "[secret]".
func (*JoinToken) LogValue() slog.Value { return slog.StringValue(concealed) }

// MarshalText returns "[secret]"; JSON uses it as well.
func (*JoinToken) MarshalText() ([]byte, error) { return []byte(concealed), nil }
