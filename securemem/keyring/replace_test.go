package keyring

import (
	"bytes"
	"encoding/hex"
	"errors"
	"testing"

	"cloakroom/internal/test/golden"
)

func replaced(t *testing.T, old *Keyring) *Keyring {
	t.Helper()
	k, err := old.Replace()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(k.Close)
	return k
}

func TestKeyringEncodingFormat2MatchesGoldenFileAndRoundTrips(t *testing.T) {
	const path = "testdata/keyring-2.hex"
	cfg := testConfig(t)
	blob := encoded(t, replaced(t, newTestKeyring(t, cfg)))
	golden.Check(t, path, []byte(hex.EncodeToString(blob)+"\n"))
	k, err := Decode(cfg, blob)
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	if !bytes.Equal(encoded(t, k), blob) {
		t.Error("the blob changes when it is decoded")
	}
	blob[4] = blobFormat
	if _, err := Decode(cfg, blob); !errors.Is(err, ErrBlob) {
		t.Errorf("its keys in format 1: %v", err)
	}
}

func TestReplaceChangesAllKeysExceptThoseThatOldDataNeeds(t *testing.T) {
	cfg := testConfig(t)
	cfg.Rand = nil
	first := newTestKeyring(t, cfg)
	second := replaced(t, first)
	for round, old := range []*Keyring{first, second} {
		k := replaced(t, old)
		for name, c := range map[string]struct {
			stays bool
			sum   func(*Keyring, *[32]byte)
		}{
			"source":     {true, func(k *Keyring, dst *[32]byte) { k.SourceMAC(dst, "c") }},
			"pepper":     {true, func(k *Keyring, dst *[32]byte) { k.PepperMAC(dst, "c", nil) }},
			"member":     {false, func(k *Keyring, dst *[32]byte) { k.MemberMAC(dst, nil) }},
			"members":    {false, func(k *Keyring, dst *[32]byte) { k.MembersMAC(dst, nil) }},
			"log":        {false, func(k *Keyring, dst *[32]byte) { k.LogMAC(dst, new([32]byte)) }},
			"credential": {false, func(k *Keyring, dst *[32]byte) { k.CredentialMAC(dst, new([32]byte)) }},
			"request":    {false, func(k *Keyring, dst *[32]byte) { k.RequestMAC(dst, "c") }},
			"grant":      {false, func(k *Keyring, dst *[32]byte) { k.GrantIDCipher().Encrypt(dst[:16], dst[16:]) }},
			"CA":         {false, func(k *Keyring, dst *[32]byte) { copy(dst[:], k.CAPublicKey()) }},
			"audit index": {false, func(k *Keyring, dst *[32]byte) {
				aead, _ := k.AuditIndexCipher()
				defer aead.Destroy()
				aead.Seal(dst[:0], make([]byte, 24), nil, nil)
			}},
		} {
			var before, after [32]byte
			c.sum(old, &before)
			c.sum(k, &after)
			if (before == after) != c.stays {
				t.Errorf("round %d: the %s key stays: want %t", round, name, c.stays)
			}
		}
		id, signature := old.SignNamed("c", nil)
		withdrawn := k.CompromisedKeys()
		if k.VerifyNamed(id, "c", nil, signature) || len(withdrawn) != round+1 || !Verify(withdrawn[round].Key, "c", nil, signature) || len(k.PublicKeys()) != 1 {
			t.Errorf("round %d: the old signing key is not withdrawn", round)
		}
		earlier, _ := old.SealDirectory(nil, 0, 1, []byte("x"))
		if _, err := k.OpenDirectory(nil, 0, 1, earlier); err != nil {
			t.Errorf("round %d: an earlier entry: %v", round, err)
		}
		k.Unswitch() // as every start of a node does
		later, _ := k.SealDirectory(nil, 0, 1, []byte("x"))
		if _, err := old.OpenDirectory(nil, 0, 1, later); !errors.Is(err, ErrUnknownKey) {
			t.Errorf("round %d: a later entry under the old keys: %v", round, err)
		}
		if err := k.Retire(); err != nil || len(k.Replacements()) != round+1 {
			t.Errorf("round %d: the audit keys do not outlast a rotation: %v", round, err)
		}
	}
}
