package tombstone

import (
	"testing"

	"cloakroom"
)

// Shards, ledgers and backups hold these bytes.
func TestKindsKeepTheirStoredBytes(t *testing.T) {
	for _, c := range []struct {
		stored  string
		version cloakroom.Version
		kind    Kind
	}{
		{"unknown\x00", Unknown.Version(), Unknown},
		{"receipt\x00", FieldReceipt.Version(), FieldReceipt},
		{"blocked\x00", BlockedVersion(0), Blocked},
		{"blocked\x02", BlockedVersion(2), Blocked},
		{"blocked\xff", BlockedVersion(255), Blocked},
	} {
		if got := string(c.version[:]); got != c.stored {
			t.Errorf("got the bytes %q, want %q", got, c.stored)
		}
		if got := KindOf(c.version); got != c.kind {
			t.Errorf("%q: got kind %d, want %d", c.stored, got, c.kind)
		}
		sources := BlockedSources(c.version)
		if (sources != nil) != (c.kind == Blocked) {
			t.Errorf("%q: got the blocked sources %v", c.stored, sources)
		} else if sources != nil && *sources != int(c.stored[7]) {
			t.Errorf("%q: got %d blocked sources", c.stored, *sources)
		}
	}
}

func TestOtherVersionsAreOrdinary(t *testing.T) {
	for _, stored := range []string{"\x00\x00\x00\x00\x00\x00\x00\x00", "unknown\x01", "vnknown\x00", "receipt\x01", "blockee\x00"} {
		v := cloakroom.Version([]byte(stored))
		if KindOf(v) != Ordinary || BlockedSources(v) != nil {
			t.Errorf("%q: got kind %d, want an ordinary version", stored, KindOf(v))
		}
	}
}
