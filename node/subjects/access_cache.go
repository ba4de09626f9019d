package subjects

import (
	"crypto/sha256"
	"fmt"
	"hash/maphash"

	"github.com/dgraph-io/ristretto/v2"

	"cloakroom/cluster/directory"
)

// credentials remembers which token has which credential, so that the HMAC
// under the guarded credential key, which takes microseconds, is computed once
// per token and not once per request. Losing an entry costs that time again
// and nothing else; rights are never cached here, they are looked up in the
// newest view every time.
type credentials struct {
	cache *ristretto.Cache[uint64, *verified]
	seed  maphash.Seed
}

// verified is a token seen before, by its SHA-256.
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
