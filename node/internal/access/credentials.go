package access

import (
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"hash/maphash"
	"time"

	"github.com/dgraph-io/ristretto/v2"

	"cloakroom/cluster/directory"
	"cloakroom/node/internal/workload"
)

// credentials caches the credential of each bearer token, because the HMAC under the guarded credential key
// takes microseconds, and a signature far longer. A lost entry is simply computed again. Rights are never cached: every request looks
// them up in the newest view.
type credentials struct {
	cache *ristretto.Cache[uint64, *verified]
	seed  maphash.Seed
}

// verified is a cache entry: the SHA-256 of a valid bearer token, and its credential or its JWT.
type verified struct {
	sum        [sha256.Size]byte
	credential directory.Digest
	jwt        *workload.Identity
}

// callerUnder returns the token's caller under r, or nil. v may be nil.
func (v *verified) callerUnder(r *Rules) *Caller {
	switch {
	case v == nil:
		return nil
	case v.jwt != nil:
		return r.callerOf(v.jwt)
	}
	return r.Callers[v.credential]
}

// maxVerified is how many tokens are remembered.
const maxVerified = 1 << 12

func newCredentials() (*credentials, error) {
	cache, err := ristretto.NewCache(&ristretto.Config[uint64, *verified]{
		NumCounters: 10 * maxVerified, MaxCost: maxVerified, BufferItems: 64,
		IgnoreInternalCost: true,
	})
	if err != nil {
		return nil, fmt.Errorf("make credential cache: %w", err)
	}
	return &credentials{cache: cache, seed: maphash.MakeSeed()}, nil
}

// get returns the entry of the token with that SHA-256, or nil.
func (c *credentials) get(sum *[sha256.Size]byte) *verified {
	v, ok := c.cache.Get(maphash.Bytes(c.seed, sum[:]))
	if !ok || subtle.ConstantTimeCompare(v.sum[:], sum[:]) != 1 {
		return nil
	}
	return v
}

// add stores an entry, that of a JWT until it expires.
func (c *credentials) add(v *verified, now time.Time) {
	var ttl time.Duration
	if v.jwt != nil {
		ttl = time.Unix(v.jwt.Expires, 0).Sub(now)
	}
	c.cache.SetWithTTL(maphash.Bytes(c.seed, v.sum[:]), v, 1, ttl)
}
