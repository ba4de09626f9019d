// Package jwks reads the public keys of a JSON Web Key Set (RFC 7517) that verify RS256 or ES256.
package jwks

import (
	"bytes"
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/go-jose/go-jose/v4"
)

const (
	minRSABits = 2048 // RFC 7518, 3.3
	maxRSABits = 4096 // bounds the work for a bad signature
	maxIDBytes = 256
)

// Key is a public key.
type Key struct {
	ID   string
	PKIX string // the DER of a SubjectPublicKeyInfo, in base64
}

// Public returns the key in the form that go-jose takes.
func (k Key) Public() (any, error) {
	der, err := base64.StdEncoding.DecodeString(k.PKIX)
	if err != nil {
		return nil, err
	}
	return x509.ParsePKIXPublicKey(der)
}

// Parse returns at least one key, sorted by ID. It leaves out the keys that it cannot use, as RFC 7517, 5 asks.
// Its errors do not quote text.
func Parse(text []byte) ([]Key, error) { return parse(text, false) }

// ParseStrictly is like [Parse], but also leaves out a good key if another member of its entry has a fault.
func ParseStrictly(text []byte) ([]Key, error) { return parse(text, true) }

func parse(text []byte, strictly bool) (keys []Key, _ error) {
	var set struct {
		Keys      []jsontext.Value `json:"keys"`
		Discovery string           `json:"jwks_uri"`
	}
	err := json.Unmarshal(bytes.TrimPrefix(text, []byte("\ufeff")), &set)
	if set.Keys == nil && set.Discovery != "" {
		return nil, errors.New("it is a discovery document, and the keys are at its jwks_uri")
	}
	if err != nil || set.Keys == nil {
		return nil, errors.New(`it is not a JSON Web Key Set in UTF-8, such as {"keys": […]}`)
	}
	for _, member := range set.Keys {
		var e entry
		if json.Unmarshal(member, &e) != nil {
			continue
		}
		if e.has("d") || e.has("k") {
			return nil, errors.New("it holds a private or symmetric key, and must have only public ones")
		}
		if strictly && hasFault(member) {
			continue
		}
		if key, usable := parseKey(e); usable && e.verifies() {
			keys = append(keys, key)
		}
	}
	if len(keys) == 0 {
		return nil, fmt.Errorf("it has no key for ES256, or for RS256 with %d to %d bits", minRSABits, maxRSABits)
	}
	slices.SortFunc(keys, func(a, b Key) int { return cmp.Or(strings.Compare(a.ID, b.ID), strings.Compare(a.PKIX, b.PKIX)) })
	return slices.Compact(keys), nil
}

// hasFault reports whether go-jose refuses an entry as it is, or its key_ops is an empty list or no list.
func hasFault(text []byte) bool {
	var about struct {
		Operations []string `json:"key_ops"`
	}
	if json.Unmarshal(text, &about) != nil {
		return true
	}
	listsNothing := about.Operations != nil && len(about.Operations) == 0
	return listsNothing || new(jose.JSONWebKey).UnmarshalJSON(text) != nil
}

// entry has the members of one key in a set.
type entry map[string]jsontext.Value

// has reports whether a member holds something. Some libraries write every member,
// with null, "" or [] in the unused ones.
func (e entry) has(name string) bool {
	value := e[name].Clone()
	return value.Compact() == nil && !slices.Contains([]string{"null", `""`, "[]"}, string(value))
}

// text returns a member's string, or "".
func (e entry) text(name string) (text string) {
	_ = json.Unmarshal(e[name], &text) // leaves it empty
	return text
}

// verifies reports whether the entry allows its key to verify signatures.
func (e entry) verifies() bool {
	if e.has("use") && e.text("use") != "sig" && e.text("use") != "jwt-svid" { // the last is SPIFFE's
		return false
	}
	if !e.has("key_ops") {
		return true
	}
	var operations []string
	return json.Unmarshal(e["key_ops"], &operations) == nil && slices.Contains(operations, "verify")
}

// keyMembers lists, by kty, the members of which a public key consists (RFC 7518, 6).
var keyMembers = map[string][]string{"RSA": {"n", "e"}, "EC": {"crv", "x", "y"}}

// bare returns the entry without the members that a node does not use. go-jose would refuse a good key for a fault
// in them, such as a certificate that Go cannot parse, or a thumbprint in another encoding.
func (e entry) bare() ([]byte, error) {
	members := map[string]any{}
	for _, name := range []string{"kty", "kid", "alg"} {
		if e.has(name) {
			members[name] = e[name]
		}
	}
	for _, name := range keyMembers[e.text("kty")] {
		members[name] = strings.TrimRight(e.text(name), "=") // some platforms pad their base64url
	}
	return json.Marshal(members)
}

func parseKey(e entry) (_ Key, usable bool) {
	var key jose.JSONWebKey
	text, err := e.bare()
	if err != nil || key.UnmarshalJSON(text) != nil || len(key.KeyID) > maxIDBytes {
		return Key{}, false
	}
	algorithm := algorithmOf(key.Key)
	if algorithm == "" || cmp.Or(key.Algorithm, algorithm) != algorithm {
		return Key{}, false
	}
	der, err := x509.MarshalPKIXPublicKey(key.Key)
	return Key{key.KeyID, base64.StdEncoding.EncodeToString(der)}, err == nil
}

// algorithmOf returns the one algorithm with which a key may be used, or "".
func algorithmOf(key any) string {
	switch key := key.(type) {
	case *rsa.PublicKey:
		if bits := key.N.BitLen(); minRSABits <= bits && bits <= maxRSABits {
			return string(jose.RS256)
		}
	case *ecdsa.PublicKey:
		if key.Curve == elliptic.P256() {
			return string(jose.ES256)
		}
	}
	return ""
}
