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

// access knows the callers and their rules, by the newest view of the directory.
type access struct {
	cluster     *cluster.Cluster
	keys        *keyring.Keyring
	now         func() time.Time
	credentials *credentials
	rules       atomic.Pointer[rules]
}

// MaxTokenBytes bounds a bearer token.
const MaxTokenBytes = 512

// Authenticate finds the live principal whose token this is. Unknown, suspended
// and revoked tokens get the same error.
func (a *access) Authenticate(token []byte) (api.Caller, error) {
	if len(token) == 0 || len(token) > MaxTokenBytes {
		return nil, cloakroom.ErrUnauthenticated
	}
	r := a.rulesNow()
	c, known := r.callers[a.credential(token)]
	switch {
	case !known && bytes.HasPrefix(token, []byte(grantPrefix)):
		return nil, errGrantOnAPI
	case !known && a.current(r, 0) != nil:
		return nil, cloakroom.ErrDirectoryStale // it may be a new one
	case !known, c.grant.Expires != 0 && a.now().Unix() >= c.grant.Expires:
		return nil, cloakroom.ErrUnauthenticated
	}
	return c, nil
}

// credential returns the keyed hash under which the directory knows token.
func (a *access) credential(token []byte) directory.Digest {
	var sum [sha256.Size]byte
	securemem.Do(func() { sum = sha256.Sum256(token) }) // it copies the token to the stack
	slot := maphash.Bytes(a.credentials.seed, sum[:])
	if v, ok := a.credentials.cache.Get(slot); ok && subtle.ConstantTimeCompare(v.sum[:], sum[:]) == 1 {
		return v.credential
	}
	v := &verified{sum: sum, credential: a.CredentialOf(sum)}
	if _, known := a.rulesNow().callers[v.credential]; known {
		a.credentials.cache.Set(slot, v, 1) // guesses find no room here
	}
	return v.credential
}

// CredentialOf returns the credential of the token with that SHA-256: its HMAC
// under the guarded credential key.
func (a *access) CredentialOf(tokenHash [sha256.Size]byte) (c directory.Digest) {
	a.keys.CredentialMAC((*[32]byte)(&c), &tokenHash)
	return c
}

// rulesNow returns the rules of the newest view.
func (a *access) rulesNow() *rules {
	shown := a.cluster.Shown()
	r := a.rules.Load()
	if r == nil || r.shown != shown {
		r = compile(shown.View)
		r.shown = shown
		a.rules.Store(r)
	}
	return r
}

// current returns [cloakroom.ErrDirectoryStale] once something may not be decided
// by r any more, because a newer view of the directory may be in force on other
// nodes, and whoever took a right away was told so. It is the gate of all that
// touches subjects, the schema or events, behind the decision itself: what counts
// is that the clock was looked at after the request had come. looked is such a
// look that was needed anyway; 0: there was none.
func (a *access) current(r *rules, looked time.Duration) error {
	if a.cluster.Stale(r.shown, looked) {
		return cloakroom.ErrDirectoryStale
	}
	return nil
}

// writeRetries bounds how often a write starts again because the schema or,
// for a patch, the subject changed between its gate and its shard.
const writeRetries = 10

// schemaWait is how long a write waits for a schema that a shard has heard of
// already; a replica of the directory is rarely milliseconds behind.
const schemaWait = time.Second

// awaitSchema waits until the schema is newer than that of old rules, for a
// moment. A shard may know of a schema before the directory's replica here
// does: another node proposes under it as soon as it is committed.
func (a *access) awaitSchema(ctx context.Context, old *rules) {
	ctx, cancel := context.WithTimeout(ctx, schemaWait)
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

// outdatedWait bounds the question whether there is a newer schema.
const outdatedWait = 250 * time.Millisecond

// outdated reports whether err, which says that a request does not fit the
// schema of r, may be due to a schema newer than r. A change of the schema is
// answered when every shard knows it, so any shard can tell.
func (a *access) outdated(ctx context.Context, r *rules, err error) bool {
	if !errors.Is(err, cloakroom.ErrSchema) && !errors.Is(err, cloakroom.ErrPurpose) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, outdatedWait)
	defer cancel()
	var records command.Records
	err = a.cluster.Read(ctx, 0, cloakroom.Lease, cloakroom.Index{}, []cloakroom.Token{{}}, &records)
	return err == nil && records.Schema > r.view.Schema.Epoch
}

// callerAnew returns c under a schema newer than its own.
func (a *access) callerAnew(ctx context.Context, c *caller) (*caller, error) {
	a.awaitSchema(ctx, c.rules)
	if anew, known := c.under(a.rulesNow()); known {
		return anew, nil
	}
	return c, cloakroom.ErrDenied // revoked since
}
