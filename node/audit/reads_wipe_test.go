package audit

import (
	"bytes"
	"hash/maphash"
	"slices"
	"testing"

	"cloakroom"
)

// Only the list's final array is encrypted. The smaller arrays that it outgrew used to keep their pseudonyms.
func TestAnOutgrownBufferOfAReadKeepsNoPseudonym(t *testing.T) {
	id := cloakroom.Pseudonym([]byte("0123456789abcdef"))
	old := make([]byte, 2*len(id))
	r := &Reads{seed: maphash.MakeSeed()}
	r.findNew(&newPeople{tokens: old}, new(namedSet), markPosition{bit: 1}, slices.Repeat([]cloakroom.Pseudonym{id}, 3))
	if bytes.Contains(old, id[:]) {
		t.Error("a pseudonym is left on the heap")
	}
}
