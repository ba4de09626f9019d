package audit

import (
	"encoding/base64"
	"math/rand/v2"
	"testing"
)

func TestAnEncryptedIDIsQuotedAsBase64(t *testing.T) {
	random := rand.NewChaCha8([32]byte{})
	for range 10_000 {
		var token EncryptedID
		var got [quotedToken]byte
		random.Read(token[:])
		if token.quote(&got); string(got[:]) != `"`+base64.RawURLEncoding.EncodeToString(token[:])+`"` {
			t.Fatalf("got %s for %x", got, token)
		}
	}
}

func BenchmarkQuote(b *testing.B) {
	var token EncryptedID
	var quoted [quotedToken]byte
	b.Run("table", func(b *testing.B) {
		for b.Loop() {
			token.quote(&quoted)
		}
	})
	b.Run("library", func(b *testing.B) {
		for b.Loop() {
			base64.RawURLEncoding.Encode(quoted[1:], token[:])
		}
	})
}
