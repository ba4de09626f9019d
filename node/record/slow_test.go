package record

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"cloakroom"
	"cloakroom/internal/kdf"
	"cloakroom/internal/test/golden"
)

var (
	cheapArgon2 = kdf.Cost{Algorithm: kdf.Argon2id, MemoryMiB: 8, Passes: 1}
	cheapScrypt = kdf.Cost{Algorithm: kdf.Scrypt, MemoryMiB: 8, Passes: 1}
)

func newSlowKey(t testing.TB, codec *Codec, cost kdf.Cost) *SlowKey {
	t.Helper()
	header, err := codec.NewSlowHeader(cost)
	if err != nil {
		t.Fatal(err)
	}
	key := &SlowKey{Header: header}
	codec.DeriveSlow(key)
	return key
}

func openSlow(codec *Codec, key *SlowKey, rec, scratch []byte) ([]byte, error) {
	o := codec.Opener(2)
	defer o.Close()
	envelope, err := o.Value(scratch, &cloakroom.RecordToken{1}, rec)
	if err != nil {
		return nil, err
	}
	return o.OpenSlow(envelope, []SlowKey{*key})
}

// roundTrip encrypts a value, changes the record's expiry, and decrypts it into scratch.
func roundTrip(t *testing.T, codec *Codec, key *SlowKey, value, scratch []byte) []byte {
	t.Helper()
	rec, err := codec.SealSlow(nil, cloakroom.RecordToken{1}, 2, Header{}, key, value)
	if err != nil || len(rec) != SealedSize(SlowSize(len(value)), 0, false) {
		t.Fatalf("a record of %d bytes: %v", len(rec), err)
	}
	if rec, err = codec.Reseal(cloakroom.RecordToken{1}, 2, rec, Header{Expiry: 2e9}); err != nil {
		t.Fatal(err)
	}
	got, err := openSlow(codec, key, rec, scratch)
	if err != nil {
		t.Fatal(err)
	}
	return got
}

func TestSlowValuesRoundTripAndOversizedOnesAreRefused(t *testing.T) {
	codec, _ := newTestCodec(t, false)
	key := newSlowKey(t, codec, cheapArgon2)
	for _, n := range []int{1, 14, 15, 30, 31, 62, 63, 1000, 32 << 10} {
		value := bytes.Repeat([]byte{'x'}, n)
		if got := roundTrip(t, codec, key, value, make([]byte, 0, MaxRecordBytes)); !bytes.Equal(got, value) {
			t.Errorf("%d bytes came back as %d", n, len(got))
		}
	}
	if _, err := codec.SealSlow(nil, cloakroom.RecordToken{}, 2, Header{}, key, make([]byte, MaxValueBytes)); !errors.Is(err, cloakroom.ErrTooLarge) {
		t.Errorf("a value without space for its envelope: %v", err)
	}
}

func TestSlowRecordsMatchGoldenFileAndOpenOnlyAfterKeyDerivation(t *testing.T) {
	codec, _ := newTestCodec(t, true)
	var got strings.Builder
	for _, cost := range []kdf.Cost{cheapArgon2, cheapScrypt} {
		rec, err := codec.SealSlow(nil, cloakroom.RecordToken{1}, 2, Header{}, newSlowKey(t, codec, cost), []byte("AB123456C"))
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(&got, "%x\n", rec)
	}
	golden.Check(t, "testdata/slow-1.golden", []byte(got.String()))
	for line := range strings.FieldsSeq(got.String()) {
		rec := unhex(t, line)
		header, err := codec.SlowHeaderOf(cloakroom.RecordToken{1}, 2, rec)
		key, scratch := &SlowKey{Header: header}, make([]byte, 0, len(rec))
		if _, wrong := openSlow(codec, key, rec, scratch); err != nil || !errors.Is(wrong, ErrRecord) {
			t.Fatalf("the header: %v; without the derivation: %v", err, wrong)
		}
		codec.DeriveSlow(key)
		if value, err := openSlow(codec, key, rec, scratch); string(value) != "AB123456C" {
			t.Errorf("got %q, %v", value, err)
		}
	}
}

// No stored bytes may start a derivation beyond the limits.
func FuzzEnvelope(f *testing.F) {
	f.Fuzz(func(t *testing.T, envelope []byte) {
		header, err := parseEnvelope(envelope)
		cost := header.Cost()
		if err == nil && (cost.MemoryMiB > kdf.MaxMemoryMiB || cost.Passes > kdf.MaxPasses || cost.Passes == 0 || len(envelope) < SlowSize(0)) {
			t.Errorf("accepted %v in %d bytes", cost, len(envelope))
		}
	})
}
