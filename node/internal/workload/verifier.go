// Package workload verifies the JWTs that services send as bearer tokens, and fetches the keys of their platforms.
// DESIGN.md has the reasons.
package workload

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/securemem"
)

// ErrExpired refuses a JWT that would work otherwise.
var ErrExpired = cloakroom.Because(cloakroom.ErrUnauthenticated, "the JWT has expired")

var errKeyNotFetched = cloakroom.Because(cloakroom.ErrDirectoryStale,
	"the node has not fetched the JWT's key yet; if this lasts, 'cloakroom platforms list' says why")

// Identity is what a verified JWT proves.
type Identity struct {
	Workload directory.Workload
	Expires  int64 // the first Unix second in which the JWT is refused

	// What the platform's entry had when the JWT was verified.
	iss, audience, claim string
	key                  directory.PlatformKey
}

// TrustedIn reports whether a view has the platform and the key that have issued the JWT,
// with the same audience and JWT claim.
func (id *Identity) TrustedIn(view *directory.View) bool {
	p := view.Platform(id.Workload.Platform)
	if p == nil {
		return false
	}
	sameEntry := p.Iss == id.iss && p.Audience == id.audience && p.Claim == id.claim
	return sameEntry && slices.Contains(p.Keys, id.key)
}

// Verifier checks JWTs, and remembers why it has refused them. It is safe for concurrent use.
type Verifier struct {
	// RefreshSoon asks for a platform's key, and reports whether no fetch has missed it yet. It must not wait.
	RefreshSoon func(platform, kid string) bool
	Uptime      func() time.Duration

	failures failureLimiter
	// Anybody can send unsigned tokens, so those do not displace the others.
	signed, unsigned refusals
}

// Request is a JWT to verify.
type Request struct {
	Token   []byte
	From    string // the sender, whose failures are counted
	View    *directory.View
	Now     time.Time
	IsBound func(directory.Workload) bool // whether the workload has a principal that may call
}

// Verify returns the identity in a JWT. Its errors are for the caller, so they name no cause but [ErrExpired].
// It does not retain the token.
func (v *Verifier) Verify(r *Request) (*Identity, error) {
	key := attempt{securemem.SHA256(r.Token), r.View.Epoch}
	result, mayCheck := v.failures.lookUp(key, r.From, v.Uptime())
	if mayCheck {
		result = new(verdict)
		mayGuess := v.failures.mayGuess(v.Uptime())
		securemem.Do(func() { *result = checkAtPlatforms(r, mayGuess) })
		if result.reason == nil {
			return result.identity, nil
		}
		v.failures.add(key, result, r.From, v.Uptime())
	}
	if result == nil {
		v.unsigned.add("not checked, because too many JWTs were refused in that second", r.Now)
		return nil, cloakroom.ErrOverloaded
	}
	return nil, v.refuse(r, result)
}

// refuse notes the reason for the operator, and returns the error for the caller.
func (v *Verifier) refuse(r *Request, result *verdict) error {
	if result.signed {
		v.signed.add(result.reason.Error(), r.Now)
	} else {
		v.unsigned.add(result.reason.Error(), r.Now)
	}
	answer := cloakroom.ErrUnauthenticated
	for _, platform := range result.mayHaveNewKey {
		if v.RefreshSoon(platform, result.kid) {
			answer = errKeyNotFetched
		}
	}
	if result.incomplete {
		answer = cloakroom.ErrOverloaded
	}
	if result.expired {
		answer = ErrExpired
	}
	return answer
}

// verdict has an identity, or a reason for the operator.
type verdict struct {
	identity *Identity
	reason   error

	signed        bool     // by a platform
	expired       bool     // and good otherwise
	incomplete    bool     // a key that may have signed it was not tried
	mayHaveNewKey []string // the platforms whose address may have the key kid
	kid           string
	checks        int // of the signature
}

// checkAtPlatforms tries each platform that has the token's iss, in the order of their names.
func checkAtPlatforms(r *Request, mayGuess bool) verdict {
	t, err := parse(r.Token)
	if err != nil {
		return verdict{reason: err}
	}
	defer t.wipe()
	result := verdict{reason: fmt.Errorf("no platform has the iss %.200q", t.Iss), kid: t.Kid}
	var lacking []*directory.Platform // their addresses may have the key
	var signerURLs []string
	for i := range r.View.Platforms {
		p := &r.View.Platforms[i]
		if p.Iss != t.Iss {
			continue
		}
		key, err := t.signer(p, mayGuess)
		if errors.Is(err, errNotTried) {
			result.incomplete = true
		}
		if errors.Is(err, errUnknownKey) && p.KeysURL != "" {
			lacking = append(lacking, p)
		}
		if err != nil {
			result.addUnsigned(err)
			continue
		}
		signed := checkSigned(r, t, p, key)
		if signed.identity != nil || signed.expired {
			signed.checks = t.checks
			return signed
		}
		result.addSigned(signed.reason)
		signerURLs = append(signerURLs, p.KeysURL)
	}
	for _, p := range lacking {
		// Two entries with one address fetch apart, so one of them has a new key first.
		if !result.signed || slices.Contains(signerURLs, p.KeysURL) {
			result.mayHaveNewKey = append(result.mayHaveNewKey, p.Name)
		}
	}
	result.checks = t.checks
	return result
}

// addUnsigned notes why a platform's keys do not fit, unless those of another do.
func (v *verdict) addUnsigned(reason error) {
	if !v.signed {
		v.reason = reason
	}
}

// addSigned notes why a platform refuses a token that it has signed.
// Platforms with the same keys each give their reason.
func (v *verdict) addSigned(reason error) {
	if v.signed {
		reason = fmt.Errorf("%w; %w", v.reason, reason)
	}
	v.reason = reason
	v.signed = true
}

// checkSigned checks a token that a key of p has signed.
func checkSigned(r *Request, t *jwt, p *directory.Platform, key directory.PlatformKey) verdict {
	now := r.Now.Unix()
	if err := t.checkClaims(r.View.AudienceOf(p), float64(now)); err != nil {
		return verdict{signed: true, reason: fmt.Errorf("%s: %w", p.Name, err)}
	}
	claim := p.WorkloadClaim()
	value := t.stringClaim(claim)
	id := &Identity{
		Workload: directory.Workload{Platform: p.Name, Sub: value},
		Expires:  int64(max(*t.Exp, 0)),
		iss:      p.Iss,
		audience: p.Audience,
		claim:    p.Claim,
		key:      key,
	}
	switch {
	case value == "":
		return verdict{signed: true, reason: fmt.Errorf("%s: the claim %s is missing, empty or no string", p.Name, claim)}
	case !r.IsBound(id.Workload):
		return verdict{signed: true, reason: fmt.Errorf("%s: no live principal is bound to the %s %q", p.Name, claim, value)}
	case now >= id.Expires:
		return verdict{signed: true, expired: true, reason: fmt.Errorf("%s: the JWT of %q has expired", p.Name, value)}
	}
	return verdict{identity: id}
}
