package subjects

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"hash/maphash"
	"sync/atomic"
	"time"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/node/api"
	"cloakroom/securemem"
	"cloakroom/securemem/keyring"
)

// access authenticates callers and compiles their rules from the newest view of the directory.
type access struct {
	cluster     *cluster.Cluster
	keys        *keyring.Keyring
	now         func() time.Time
	credentials *credentials
	rules       atomic.Pointer[rules]
}

// MaxTokenBytes bounds a bearer token.
const MaxTokenBytes = 512

// Authenticate returns the live principal that owns a bearer token. Unknown, suspended and revoked
// tokens get the same error.
func (a *access) Authenticate(token []byte) (api.Caller, error) {
	if len(token) == 0 || len(token) > MaxTokenBytes {
		return nil, cloakroom.ErrUnauthenticated
	}
	r := a.currentRules()
	c, known := r.callers[a.credential(token)]
	switch {
	case !known && bytes.HasPrefix(token, []byte(grantPrefix)):
		return nil, errGrantOnAPI
	case !known && a.checkView(r, 0) != nil:
		return nil, cloakroom.ErrDirectoryStale // the token may be newer than the view
	case !known, c.grant.Expires != 0 && a.now().Unix() >= c.grant.Expires:
		return nil, cloakroom.ErrUnauthenticated
	}
	return c, nil
}

// credential returns the keyed hash under which the directory knows token.
func (a *access) credential(token []byte) directory.Digest {
	var sum [sha256.Size]byte
	securemem.Do(func() { sum = sha256.Sum256(token) }) // Sum256 copies the token to the stack
	slot := maphash.Bytes(a.credentials.seed, sum[:])
	if v, ok := a.credentials.cache.Get(slot); ok && subtle.ConstantTimeCompare(v.sum[:], sum[:]) == 1 {
		return v.credential
	}
	v := &verified{sum: sum, credential: a.CredentialOf(sum)}
	if _, known := a.currentRules().callers[v.credential]; known {
		a.credentials.cache.Set(slot, v, 1) // only valid tokens, so guesses cannot fill the cache
	}
	return v.credential
}

// CredentialOf returns the credential of the token with that SHA-256: its HMAC
// under the guarded credential key.
func (a *access) CredentialOf(tokenHash [sha256.Size]byte) (c directory.Digest) {
	a.keys.CredentialMAC((*[32]byte)(&c), &tokenHash)
	return c
}

// currentRules returns the rules of the newest view.
func (a *access) currentRules() *rules {
	shown := a.cluster.LeasedView()
	r := a.rules.Load()
	if r == nil || r.shown != shown {
		r = compile(shown.View)
		r.shown = shown
		a.rules.Store(r)
	}
	return r
}

// checkView returns [cloakroom.ErrDirectoryStale] if the lease of r's view has expired. Other nodes may
// then enforce a newer view, and an operator may have been told that a right is revoked.
//
// Every request for subjects, the schema or events must pass this check, with a clock reading taken after
// the request arrived. checkedAt is such a reading if the caller has one, and 0 otherwise.
func (a *access) checkView(r *rules, checkedAt time.Duration) error {
	if a.cluster.Stale(r.shown, checkedAt) {
		return cloakroom.ErrDirectoryStale
	}
	return nil
}

// writeRetries limits how often a request is retried because the schema or the subject changed between
// authorization and execution in the shard.
const writeRetries = 10

// schemaTimeout is how long a request waits for a schema that a shard already knows. The local replica of
// the directory is rarely more than milliseconds behind.
const schemaTimeout = time.Second

// awaitSchema waits up to schemaTimeout for a schema newer than the one in old. A shard may learn of a
// schema before this node's directory does, because other nodes use the schema as soon as it is committed.
func (a *access) awaitSchema(ctx context.Context, old *rules) {
	ctx, cancel := context.WithTimeout(ctx, schemaTimeout)
	defer cancel()
	step := time.NewTicker(time.Millisecond)
	defer step.Stop()
	for a.cluster.Directory().Schema.Epoch <= old.view.Schema.Epoch {
		select {
		case <-step.C:
		case <-ctx.Done():
			return
		}
	}
}

// schemaProbeTimeout limits the read that asks a shard for its schema epoch.
const schemaProbeTimeout = 250 * time.Millisecond

// schemaOutdated reports whether err is a schema or purpose error and a schema newer than r's exists. It
// asks only shard 0, because a schema change is acknowledged only after every shard knows it.
func (a *access) schemaOutdated(ctx context.Context, r *rules, err error) bool {
	if !errors.Is(err, cloakroom.ErrSchema) && !errors.Is(err, cloakroom.ErrPurpose) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, schemaProbeTimeout)
	defer cancel()
	var records command.Records
	err = a.cluster.Read(ctx, 0, cloakroom.Lease, cloakroom.Index{}, []cloakroom.Token{{}}, &records)
	return err == nil && records.Schema > r.view.Schema.Epoch
}

// refreshCaller waits for a schema newer than c's, and returns c under the newest rules.
func (a *access) refreshCaller(ctx context.Context, c *caller) (*caller, error) {
	a.awaitSchema(ctx, c.rules)
	if updated, known := c.under(a.currentRules()); known {
		return updated, nil
	}
	return c, cloakroom.ErrDenied // the token was revoked in the meantime
}
