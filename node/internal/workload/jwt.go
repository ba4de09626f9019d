package workload

import (
	"bytes"
	"encoding/base64"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/go-jose/go-jose/v4"

	"cloakroom/cluster/directory"
	"cloakroom/internal/jwks"
	"cloakroom/securemem"
)

const (
	maxJWTBytes        = 4096
	maxLifetimeSeconds = 24*3600 + 600 // some platforms date a day's token back by five minutes
	maxSkewSeconds     = 60            // how far a platform's clock may be ahead
)

var algorithms = []jose.SignatureAlgorithm{jose.RS256, jose.ES256}

// jwt is a well-formed token. Its errors, like all in this file, are for the operator and not for the caller.
type jwt struct {
	header
	claims
	signed *jose.JSONWebSignature
	checks int // how often its signature has been checked
}

type header struct {
	Alg jose.SignatureAlgorithm `json:"alg"`
	Kid string                  `json:"kid"`
	Typ string                  `json:"typ"`

	// These must be absent.
	Crit jsontext.Value `json:"crit"`
	B64  jsontext.Value `json:"b64"`
	JWK  jsontext.Value `json:"jwk"`
	JKU  jsontext.Value `json:"jku"`
	X5C  jsontext.Value `json:"x5c"`
	X5U  jsontext.Value `json:"x5u"`
}

type claims struct {
	Iss string         `json:"iss"`
	Sub string         `json:"sub"`
	Aud audience       `json:"aud"`
	Exp *float64       `json:"exp"`
	Iat *float64       `json:"iat"`
	Nbf float64        `json:"nbf"`
	Cnf jsontext.Value `json:"cnf"`
}

// audience is a string or a list of strings (RFC 7519, 4.1.3).
type audience []string

func (a *audience) UnmarshalJSON(text []byte) error {
	if jsontext.Value(text).Kind() == '"' {
		*a = make(audience, 1)
		return json.Unmarshal(text, &(*a)[0])
	}
	return json.Unmarshal(text, (*[]string)(a))
}

var errMalformed = errors.New("the JWT is malformed, or has a member twice")

// parse decodes a token, and checks its header. Call it inside [securemem.Do], and wipe the result.
func parse(token []byte) (*jwt, error) {
	if len(token) > maxJWTBytes {
		return nil, fmt.Errorf("the JWT has more than %d bytes", maxJWTBytes)
	}
	t := new(jwt)
	parts := bytes.SplitN(token, []byte("."), 3)
	if len(parts) != 3 || !decodePart(parts[0], &t.header) || !decodePart(parts[1], &t.claims) || !decodePart(parts[2], nil) {
		return nil, errMalformed
	}
	err := t.checkHeader()
	if err != nil {
		return nil, err
	}
	if t.signed, err = jose.ParseSignedCompact(securemem.ViewBytes(token), algorithms); err != nil {
		return nil, errMalformed
	}
	return t, nil
}

var strictBase64 = base64.RawURLEncoding.Strict()

// decodePart reports whether a part is canonical base64url, and decodes its JSON unless into is nil.
func decodePart(part []byte, into any) bool {
	text := make([]byte, strictBase64.DecodedLen(len(part)))
	defer clear(text)
	n, err := strictBase64.Decode(text, part)
	if err != nil || strictBase64.EncodedLen(n) != len(part) { // the decoder skips line breaks
		return false
	}
	return into == nil || json.Unmarshal(text, into) == nil
}

func (t *jwt) wipe() {
	clear(t.signed.Signatures[0].Signature)
	clear(t.signed.UnsafePayloadWithoutVerification())
}

func (h *header) checkHeader() error {
	mediaType := strings.TrimPrefix(strings.ToLower(h.Typ), "application/") // RFC 7515, 4.1.9
	switch {
	case !slices.Contains(algorithms, h.Alg):
		return fmt.Errorf("alg is %.20q, and not RS256 or ES256", h.Alg)
	case h.Crit != nil || h.B64 != nil:
		return errors.New("the header asks for an extension, with crit or b64")
	case h.JWK != nil || h.JKU != nil || h.X5C != nil || h.X5U != nil:
		return errors.New("the header brings a key, with jwk, jku, x5c or x5u")
	case !slices.Contains([]string{"", "jwt", "at+jwt", "jose"}, mediaType):
		return fmt.Errorf("typ is %.40q, which is another kind of token", h.Typ)
	}
	return nil
}

var (
	errUnknownKey = errors.New("has no key with the kid")
	errNotTried   = errors.New("its keys were not all tried, because too many JWTs were refused in that second")
)

// signer returns the key of p that has signed t. If the token or a key lacks a kid, that key may be the one.
// Among several keys, such a key is tried only with mayGuess.
func (t *jwt) signer(p *directory.Platform, mayGuess bool) (directory.PlatformKey, error) {
	failure := fmt.Errorf("%s %w %.100q", p.Name, errUnknownKey, t.Kid)
	for _, key := range p.Keys {
		named := t.Kid != "" && t.Kid == key.ID
		if !named && t.Kid != "" && key.ID != "" {
			continue
		}
		isGuess := !named && len(p.Keys) > 1
		if isGuess && !mayGuess {
			failure = fmt.Errorf("%s: %w", p.Name, errNotTried)
			continue
		}
		t.checks++
		public, err := jwks.Key(key).Public()
		if err == nil {
			_, err = t.signed.Verify(public) // it refuses an algorithm that does not fit the key
		}
		if err == nil {
			return key, nil
		}
		if !isGuess { // after a wrong guess, the platform may still have a new key
			failure = fmt.Errorf("the signature does not match the key %q of %s", key.ID, p.Name)
		}
	}
	return directory.PlatformKey{}, failure
}

// stringClaim returns the value of a claim at the top level, or "" if it is missing or no string.
func (t *jwt) stringClaim(name string) string {
	if name == directory.DefaultClaim {
		return t.Sub
	}
	var members map[string]jsontext.Value
	defer func() {
		for _, value := range members {
			clear(value)
		}
	}()
	if json.Unmarshal(t.signed.UnsafePayloadWithoutVerification(), &members) != nil {
		return ""
	}
	var text string
	if json.Unmarshal(members[name], &text) != nil {
		return ""
	}
	return text
}

// checkClaims checks everything but iss, the workload, and whether exp has passed. now is in Unix seconds.
func (c *claims) checkClaims(audience string, now float64) error {
	issued := now
	if c.Iat != nil {
		issued = *c.Iat
	}
	switch {
	case !slices.Contains(c.Aud, audience):
		return fmt.Errorf("aud is %.200q, and lacks %q", c.Aud[:min(len(c.Aud), 4)], audience)
	case c.Exp == nil:
		return fmt.Errorf("the JWT of %q has no exp", c.Sub)
	case max(issued, c.Nbf) > now+maxSkewSeconds:
		return fmt.Errorf("the JWT of %q is not valid yet: compare the clocks", c.Sub)
	case *c.Exp-min(issued, now) > maxLifetimeSeconds:
		return fmt.Errorf("the JWT of %q lasts longer than %d hours", c.Sub, maxLifetimeSeconds/3600)
	case c.Cnf != nil:
		return fmt.Errorf("the JWT of %q has cnf, so it is not a bearer token", c.Sub)
	}
	return nil
}
