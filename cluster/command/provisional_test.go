package command

import (
	"encoding/hex"
	"strings"
	"testing"
)

// These bytes are in logs, snapshots and backups of level 3.
func TestTheFormatsOfAProvisionalSubjectStay(t *testing.T) {
	c := Command{Kind: Put, Provisional: true}
	encoded := c.Append(nil)
	var decoded Command
	if err := Decode(encoded, &decoded); err != nil || !decoded.Provisional || hex.EncodeToString(encoded) != "1101"+strings.Repeat("00", 33) {
		t.Errorf("got %x, %v", encoded, err)
	}
	s := SubjectRecord{Domain: 2, Expiry: 5, Held: true, SignUp: Provisional | ValueTaken}
	stored := s.Append(nil)
	if got, err := DecodeSubject(stored); err != nil || !got.Equal(&s) || len(stored) != s.Size() || hex.EncodeToString(stored) != "d4000000000000000000020000000503" {
		t.Errorf("got %x, %v", stored, err)
	}
	for _, unknown := range []byte{0, 8} {
		if _, err := DecodeSubject(append(stored[:len(stored)-1], unknown)); err == nil {
			t.Errorf("the state %d is accepted", unknown)
		}
	}
}
