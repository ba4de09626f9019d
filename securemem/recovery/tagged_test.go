package recovery_test

import (
	"bytes"
	"crypto/ecdh"
	"crypto/hpke"
	"crypto/rand"
	"encoding/base64"
	"io"
	"testing"

	"filippo.io/age"
	"filippo.io/age/plugin"

	"cloakroom/securemem"
	"cloakroom/securemem/recovery"
)

// hardwareKey opens the stanza "p256tagv2" of c2sp.org/age, as the plugin of a hardware key does.
type hardwareKey struct{ hpke.PrivateKey }

func (k hardwareKey) Unwrap(stanzas []*age.Stanza) ([]byte, error) {
	encapsulated, err := base64.RawStdEncoding.DecodeString(stanzas[0].Args[1])
	if err != nil {
		return nil, err
	}
	return hpke.Open(k.PrivateKey, hpke.HKDFSHA256(), hpke.ChaCha20Poly1305(), []byte("age-encryption.org/p256tagv2"), append(encapsulated, stanzas[0].Body...))
}

func TestAShareCanBeEncryptedToAHardwareKeyRecipient(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	memory, err := securemem.Open(securemem.Config{Lock: securemem.LockOff, Limit: 1 << 20})
	must(err)
	defer memory.Close()
	_, shares, err := recovery.Make(memory, [16]byte{1}, 1, 1)
	must(err)
	private, err := ecdh.P256().GenerateKey(rand.Reader)
	must(err)
	point := private.PublicKey().Bytes()
	compressed := append([]byte{2 + point[64]&1}, point[1:33]...)
	if _, err := recovery.ParseHolder(plugin.EncodeRecipient("tag", compressed[1:])); err == nil {
		t.Error("a short key is accepted")
	}
	holder, err := recovery.ParseHolder(plugin.EncodeRecipient("tag", compressed))
	must(err)
	file, err := recovery.Deliver(holder, shares[0])
	must(err)
	key, err := hpke.NewDHKEMPrivateKey(private)
	must(err)
	stream, err := age.Decrypt(bytes.NewReader(file), hardwareKey{key})
	must(err)
	got, err := io.ReadAll(stream)
	must(err)
	shares[0].Use(func(want []byte) {
		if !bytes.Equal(got, want) {
			t.Error("the file does not hold the share")
		}
	})
}
