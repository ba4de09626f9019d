package command

import (
	"bytes"
	"encoding/hex"
	"strings"
	"testing"

	"cloakroom"
)

func TestReservationsRoundTripInFormat2AndMalformedOnesAreRefused(t *testing.T) {
	c := Command{Kind: Put, Reserved: []Reservation{{cloakroom.RecordToken{1}, [16]byte{2}}}}
	want, _ := hex.DecodeString("0201" + strings.Repeat("00", 33) + "01" + "01" + strings.Repeat("00", 15) + "02" + strings.Repeat("00", 15))
	var back Command
	if got := c.Append(nil); !bytes.Equal(got, want) || c.Size() != len(want) || Decode(want, &back) != nil || !bytes.Equal(back.Append(nil), want) {
		t.Errorf("got %x", got)
	}
	for name, bad := range map[string]Command{
		"an erase":      {Kind: Erase, Reserved: c.Reserved},
		"a token twice": {Kind: Put, Reserved: append(c.Reserved, c.Reserved...)},
	} {
		if Decode(bad.Append(nil), &back) == nil {
			t.Errorf("%s was accepted", name)
		}
	}
	for n := range want {
		if Decode(want[:n], &back) == nil {
			t.Errorf("the first %d bytes were accepted", n)
		}
	}
}
