package bootstrap

import (
	"errors"
	"testing"

	"cloakroom"
	"cloakroom/cluster/wire"
)

// The message said "another write holds this place" twice.
func TestARefusalGivesOnlyItsReason(t *testing.T) {
	reply := wire.JoinReply{Code: wire.Refused, Text: "a node called n4 lives at n4:8202: " + cloakroom.ErrConflict.Error()}
	err := refusalIn(&reply, "n1")
	if want := "join at n1: a node called n4 lives at n4:8202"; err.Error() != want || !isFinalRefusal(err) {
		t.Errorf("got %q, want the final refusal %q", err, want)
	}
}

func TestARemovedNodeIsToldNothingAboutGrants(t *testing.T) {
	if text := ErrRemoved.Error(); text != "the node was removed from the cluster" || !errors.Is(ErrRemoved, cloakroom.ErrDenied) {
		t.Errorf("got %q", text)
	}
}
