package record

import (
	"fmt"
	"strings"
	"testing"

	"cloakroom"
	"cloakroom/internal/test/golden"
)

func TestGoldenRecordsWithDates(t *testing.T) {
	const day, midnight = 86400, 20000 * 86400
	const end, tonight = midnight + 9*day, midnight + day - 1
	codec, _ := newTestCodec(t, true)
	var lines strings.Builder
	for _, c := range []struct {
		name               string
		h                  Header
		size               int
		collected, written uint32
	}{
		{"one-day", Header{Expiry: end, Collected: midnight, Written: midnight + 5}, 57, tonight, tonight},
		{"two-days", Header{Expiry: end, Collected: midnight - 7, Written: midnight}, 59, midnight - 1, tonight},
		{"unknown", Header{Written: midnight}, 57, 0, tonight},
		{"one-second", Header{Expiry: end, Fine: true, Collected: midnight, Written: midnight}, 61, midnight, midnight},
		{"two-seconds", Header{Expiry: end, Fine: true, Collected: midnight, Written: midnight + 5}, 65, midnight, midnight + 5},
	} {
		token := cloakroom.RecordToken{1}
		old, err := codec.Seal(nil, token, 2, 0, 0, false, []byte("Ada"))
		if err != nil {
			t.Fatal(err)
		}
		rec, err := codec.Reseal(token, 2, old, c.h)
		if err != nil || len(rec) != c.size || c.h.SealedSize(3) != c.size {
			t.Fatalf("%s: %d bytes, want %d: %v", c.name, len(rec), c.size, err)
		}
		fmt.Fprintf(&lines, "%s %x\n", c.name, rec)
		value, h, err := codec.Open(make([]byte, 0, len(rec)), token, 2, rec)
		if err != nil || string(value) != "Ada" || h.Collected != c.collected || h.Written != c.written || h.Expiry != c.h.Expiry {
			t.Errorf("%s: opens with %+v, %v", c.name, h, err)
		}
		rec[len(rec)-tagBytes-minPaddedLen-nonceBytes-1]++
		if _, err := codec.Reseal(token, 2, rec, c.h); err == nil {
			t.Errorf("%s: opens with another date", c.name)
		}
	}
	golden.Check(t, "testdata/record-2-3.golden", []byte(lines.String()))
}
