package client

import (
	"encoding/binary"
	"testing"

	"cloakroom"
)

func TestARepeatedIDKeepsItsFirstPosition(t *testing.T) {
	for _, n := range []int{0, 1, 2, 127, 128, 5000} {
		set := newIDSet(n)
		for i := range 2 * n {
			var id cloakroom.Pseudonym
			binary.BigEndian.PutUint16(id[14:], uint16(i%n))
			if got := set.add(id); got != i%n || set.ids[got] != id {
				t.Fatalf("id %d of %d: got position %d", i%n, n, got)
			}
		}
		if len(set.ids) != n {
			t.Errorf("got %d ids, want %d", len(set.ids), n)
		}
	}
}
