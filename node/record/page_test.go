package record

import (
	"bytes"
	"encoding/binary"
	"slices"
	"testing"

	"cloakroom"
)

func TestAnOpenerDecryptsRecordsUnderMoreKeysThanItCaches(t *testing.T) {
	codec, recs := mixedRecords(t, 200, 20)
	o := codec.Opener(2)
	numbers := map[cloakroom.SealingNumber]bool{}
	dst := make([]byte, 0, 128)
	for i, rec := range recs {
		value, h, err := o.Open(dst, &cloakroom.RecordToken{}, rec)
		if err != nil || !bytes.HasPrefix(value, []byte("Ada August")) {
			t.Fatalf("record %d does not open: %v", i, err)
		}
		numbers[h.Sealing] = true
		rec[1]++
		if _, err := o.Value(dst, &cloakroom.RecordToken{}, rec); err == nil || err == ErrRecord {
			t.Fatalf("record %d in an unknown epoch: got %v, want the keyring's error", i, err)
		}
	}
	if len(numbers) <= len(o.keys) {
		t.Errorf("the records have only %d keys", len(numbers))
	}
	o.Close()
	if slices.ContainsFunc(o.keys[:], func(k openingKey) bool { return k.aead != nil }) {
		t.Error("a closed opener holds a key")
	}
}

func TestPagesOfEverySizeMatchSingleIDs(t *testing.T) {
	codec, _ := newTestCodec(t, false)
	ids, _, _ := benchRecords(t, codec, 70)
	for n := range ids {
		tokens, slots := make([]cloakroom.RecordToken, n), make([]cloakroom.Slot, n)
		codec.Slots(ids[:n], slots)
		if err := codec.Tokens(2, ids[:n], tokens); err != nil {
			t.Fatal(err)
		}
		for i, id := range ids[:n] {
			if token, _ := codec.Token(2, id); token != tokens[i] || codec.Slot(id) != slots[i] {
				t.Fatalf("id %d of %d has another token or slot alone", i, n)
			}
		}
	}
}

func TestUnpadRefusesAnyNonZeroByteInThePadding(t *testing.T) {
	for n := range 200 {
		plain := make([]byte, paddedLen(n))
		binary.BigEndian.PutUint16(plain, uint16(n))
		for at := lengthBytes; at < len(plain); at++ {
			for bit := range 8 {
				plain[at] = 1 << bit
				if value, ok := unpad(plain); ok != (at < lengthBytes+n) || ok && len(value) != n {
					t.Fatalf("%d bytes with byte %d set: got %d bytes, %v", n, at, len(value), ok)
				}
			}
			plain[at] = 0
		}
	}
}

func TestIsPaddedLenAcceptsExactlyTheLengthsThatPaddedLenReturns(t *testing.T) {
	for n := -100; n < maxPaddedLen+100; n++ {
		if want := n <= maxPaddedLen && paddedLen(n-lengthBytes) == n; isPaddedLen(n) != want {
			t.Fatalf("isPaddedLen(%d) is not %v", n, want)
		}
	}
}
