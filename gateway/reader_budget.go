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
	"fmt"

	"golang.org/x/crypto/chacha20poly1305"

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

// asReader returns the context for calls on behalf of an actor, with their budget key unless that is "".
func asReader(ctx context.Context, actor, key string) context.Context {
	ctx = client.WithActor(ctx, actor)
	if key == "" {
		return ctx
	}
	return budgetkey.With(ctx, key)
}
