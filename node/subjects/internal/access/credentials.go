package access

import (
	"crypto/sha256"
	"fmt"
	"hash/maphash"

	"github.com/dgraph-io/ristretto/v2"

	"cloakroom/cluster/directory"
)

// credentials caches the credential of each bearer token, because the HMAC under the guarded credential key
// takes microseconds. A lost entry is simply computed again. Rights are never cached: every request looks
// them up in the newest view.
type credentials struct {
	cache *ristretto.Cache[uint64, *verified]
	seed  maphash.Seed
}

// verified is a cache entry: the SHA-256 of a valid bearer token, and its credential.
type verified struct {
	sum        [sha256.Size]byte
	credential directory.Digest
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
