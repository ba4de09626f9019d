// Package access authenticates callers, and compiles the directory into the rules that requests are checked against.
//
// [Control.Authenticate] turns a bearer token into a [Caller], which carries the [Rules] of one view of the
// directory. A handler checks a request with [Caller.Authorize] and [Control.CheckView], and ends a refused
// request with [Control.Refuse]. The package never reads a subject.
package access

import (
	"bytes"
	"crypto/sha256"
	"sync/atomic"
	"time"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/node/internal/bearer"
	"cloakroom/node/internal/gate"
	"cloakroom/node/internal/workload"
	"cloakroom/securemem"
	"cloakroom/securemem/keyring"
)

// Control authenticates callers, and compiles their rules from the newest view of the directory. It is safe for
// concurrent use.
type Control struct {
	cluster     *cluster.Cluster
	keys        *keyring.Keyring
	gate        *gate.Gate
	now         func() time.Time
	credentials *credentials
	verifier    *workload.Verifier
	rules       atomic.Pointer[Rules]
}

// Config configures a [Control].
type Config struct {
	Cluster  *cluster.Cluster
	Keys     *keyring.Keyring
	Gate     *gate.Gate
	Now      func() time.Time
	Verifier *workload.Verifier
}

// New returns the access control of a node that has its keys. Close it after the last request.
func New(cfg Config) (*Control, error) {
	credentials, err := newCredentials()
	if err != nil {
		return nil, err
	}
	return &Control{cluster: cfg.Cluster, keys: cfg.Keys, gate: cfg.Gate, now: cfg.Now, credentials: credentials, verifier: cfg.Verifier}, nil
}

// Close stops the cache of credentials.
func (a *Control) Close() { a.credentials.cache.Close() }

var errGrantOnAPI = cloakroom.Because(cloakroom.ErrUnauthenticated, "a browser grant works only at the browser listener")

// Authenticate returns the live principal that owns a bearer token. Unknown, suspended and revoked
// tokens get the same error. from names the sender, for the limit on bad JWTs.
func (a *Control) Authenticate(token []byte, from string) (*Caller, error) {
	r := a.Rules()
	sum := securemem.SHA256(token)
	if c := a.credentials.get(&sum).callerUnder(r); c != nil && !a.hasEnded(c) {
		return c, nil
	}
	v, err := a.verify(r, token, sum, from)
	if err != nil {
		return nil, err
	}
	c := v.callerUnder(r)
	if a.hasEnded(c) {
		return nil, cloakroom.ErrUnauthenticated
	}
	a.credentials.add(v, a.now()) // only valid tokens, so guesses cannot fill the cache
	return c, nil
}

// verify checks a token without the cache. The result has a caller under r. A static token comes first, because
// it may look like a JWT.
func (a *Control) verify(r *Rules, token []byte, sum [sha256.Size]byte, from string) (*verified, error) {
	if len(token) > 0 && len(token) <= bearer.MaxTokenBytes {
		if credential := a.CredentialOf(sum); r.Callers[credential] != nil {
			return &verified{sum: sum, credential: credential}, nil
		}
	}
	switch {
	case bytes.HasPrefix(token, []byte(Prefix)):
		return nil, errGrantOnAPI
	case bearer.MayBeJWT(token) && len(r.View.Platforms) > 0:
		jwt, err := a.verifyJWT(r, token, from)
		return &verified{sum: sum, jwt: jwt}, err
	case a.CheckView(r, 0) != nil:
		return nil, cloakroom.ErrDirectoryStale // the token may be newer than the view
	}
	return nil, cloakroom.ErrUnauthenticated
}

// hasEnded reports whether the caller's grant or JWT has expired. It reads the clock only if one of them can.
func (a *Control) hasEnded(c *Caller) bool {
	if c.Grant.Expires == 0 && c.jwt == nil {
		return false
	}
	now := a.now().Unix()
	return c.hasExpired(now) || c.jwtHasExpired(now)
}

// CredentialOf returns the credential of the token with that SHA-256: its HMAC
// under the guarded credential key.
func (a *Control) CredentialOf(tokenHash [sha256.Size]byte) (c directory.Digest) {
	a.keys.CredentialMAC((*[32]byte)(&c), &tokenHash)
	return c
}

// Rules returns the rules of the newest view.
func (a *Control) Rules() *Rules {
	shown := a.cluster.LeasedView()
	r := a.rules.Load()
	if r == nil || r.shown != shown {
		r = compile(shown.View)
		r.shown = shown
		a.rules.Store(r)
	}
	return r
}

// CheckView returns [cloakroom.ErrDirectoryStale] if the lease of r's view has expired. Other nodes may
// then enforce a newer view, and an operator may have been told that a right is revoked.
//
// Every request for subjects, the schema or events must pass this check, with a clock reading taken after
// the request arrived. checkedAt is such a reading if the caller has one, and 0 otherwise.
func (a *Control) CheckView(r *Rules, checkedAt time.Duration) error {
	if a.cluster.Stale(r.shown, checkedAt) {
		return cloakroom.ErrDirectoryStale
	}
	return nil
}
