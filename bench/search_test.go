package bench

import (
	"testing"

	"cloakroom"
)

// The node finds "Björn Lind" by "BjörnL", and LIKE does not.
func TestTheNodeMayFindMoreThanSQLOnlyForAContainsQuery(t *testing.T) {
	one, other := []cloakroom.Pseudonym{{1}}, []cloakroom.Pseudonym{{2}}
	part, whole := query{contains: "BjörnL"}, query{equals: "a@example.org"}
	if !agree(part, one, nil) || !agree(whole, one, one) {
		t.Error("a right answer is refused")
	}
	if agree(part, nil, one) || agree(part, one, other) || agree(whole, one, nil) {
		t.Error("a wrong answer passes")
	}
}
