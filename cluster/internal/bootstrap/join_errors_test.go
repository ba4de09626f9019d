package bootstrap

import (
	"errors"
	"testing"

	"cloakroom"
	"cloakroom/cluster/wire"
)

func TestOnlyAnOlderMembersRefusalMayComeFromLag(t *testing.T) {
	for name, test := range map[string]struct {
		reply wire.JoinReply
		want  bool
	}{
		"not registered, or pending": {wire.JoinReply{Code: wire.Refused}, true},
		"removed":                    {wire.JoinReply{Code: wire.Refused, Reason: wire.NodeRemoved}, true},
		"after catching up":          {wire.JoinReply{Code: wire.Refused, Reason: wire.NodeRemoved, Epoch: 9}, false},
		"rolled back":                {wire.JoinReply{Code: wire.Refused, Reason: wire.RolledBack}, false},
		"the replica has left":       {wire.JoinReply{Code: wire.Refused, Reason: wire.ReplicaLeft}, false},
	} {
		if got := mayComeFromLag(&test.reply); got != test.want {
			t.Errorf("%s: got %t, want %t", name, got, test.want)
		}
	}
}

func TestADoubtedRefusalIsFinalOnlyIfAllMembersGiveIt(t *testing.T) {
	removed := doubtedRefusal{refusalIn(&wire.JoinReply{Code: wire.Refused, Reason: wire.NodeRemoved}, "n1")}
	if isFinalRefusal(removed) || unanimousRefusal([]error{removed, cloakroom.ErrUnavailable}) != nil || unanimousRefusal(nil) != nil {
		t.Error("one member's refusal is final")
	}
	if err := unanimousRefusal([]error{removed, removed}); !errors.Is(err, ErrRemoved) {
		t.Errorf("got %v, want ErrRemoved", err)
	}
}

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
