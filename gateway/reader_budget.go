package gateway

import (
	"context"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/crypto/chacha20poly1305"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/budgetkey"
)

// encryptedBudgetKey returns the keyed hash of a login under which its reader's budgets count. It is encrypted anew
// each time, so that those who can read signInField cannot link a new person to an erased one.
func (r *keyring) encryptedBudgetKey(source client.Source) string {
	keys, _ := r.live()
	secret := keys[0].budgetSecret()
	mac := hmac.New(sha256.New, secret)
	fmt.Fprintf(mac, "%q %q", source.Issuer, source.Subject)
	nonce := make([]byte, chacha20poly1305.NonceSizeX)
	rand.Read(nonce)
	return base64.RawURLEncoding.EncodeToString(budgetCipher(secret).Seal(nonce, nonce, mac.Sum(nil)[:16], nil))
}

// budgetKey returns a person's budget key. It is "" if they have none, or one from before the keys were revoked.
func (r *keyring) budgetKey(v signInValue) string {
	encrypted, err := base64.RawURLEncoding.DecodeString(v.budget)
	if err != nil || len(encrypted) < chacha20poly1305.NonceSizeX {
		return ""
	}
	keys, _ := r.live()
	nonce := encrypted[:chacha20poly1305.NonceSizeX]
	key, err := budgetCipher(keys[0].budgetSecret()).Open(nil, nonce, encrypted[len(nonce):], nil)
	if err != nil {
		return ""
	}
	return hex.EncodeToString(key)
}

func budgetCipher(secret []byte) cipher.AEAD {
	key := must(hkdf.Key(sha256.New, secret, nil, "cloakroom gateway 1 stored budget key", chacha20poly1305.KeySize))
	return must(chacha20poly1305.NewX(key))
}

// olderNodePause is how long the gateway sends no budget keys after a node has refused one.
const olderNodePause = time.Minute

// readerCalls makes calls on behalf of readers. It is safe for concurrent use.
type readerCalls struct {
	refused atomic.Pointer[time.Time] // when a node last refused a budget key
}

// do runs call for an actor, with their budget key unless that is "". A node up to 0.11.0 refuses
// the key, so do then repeats the call without it.
func (c *readerCalls) do(ctx context.Context, actor, key string, call func(context.Context) error) error {
	ctx = client.WithActor(ctx, actor)
	refused := c.refused.Load()
	paused := refused != nil && time.Since(*refused) < olderNodePause
	if key == "" || paused {
		return call(ctx)
	}
	err := call(budgetkey.With(ctx, key))
	if !refusesBudgetKey(err) {
		return err
	}
	c.refused.Store(new(time.Now()))
	return call(ctx)
}

func refusesBudgetKey(err error) bool {
	problem, answered := errors.AsType[*client.Problem](err)
	return answered && errors.Is(err, cloakroom.ErrMalformed) && strings.HasPrefix(problem.Detail, "header Cloakroom-Actor-Encoded")
}
