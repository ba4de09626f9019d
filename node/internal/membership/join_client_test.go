package membership

import (
	"errors"
	"testing"

	"cloakroom/cluster/wire"
)

func TestAJoinRefusalIsFinalOnlyIfNoOtherMemberCouldStillAccept(t *testing.T) {
	var (
		down        = errors.New("connection refused")
		unknown     = &Refusal{Verdict: wire.BadToken}
		differs     = &Refusal{Verdict: wire.Differs}
		sealed      = &Refusal{Verdict: wire.NotNow, Text: SealedText}
		unconfirmed = &Refusal{Verdict: wire.NotNow, Text: Unconfirmed + unknownTokenText}
		nameTaken   = &Refusal{Verdict: wire.NotNow, Text: "a node called n4 is in the cluster, with another folder"}
	)
	for _, test := range []struct {
		name  string
		round []error
		want  *Refusal
		final bool
	}{
		{"nobody answers", []error{down, down}, nil, false},
		{"nobody knows the token", []error{unknown, unknown}, unknown, true},
		{"a member that has caught up does not know it", []error{down, sealed, unconfirmed, unknown}, unknown, true},
		{"another member knows it", []error{unknown, nameTaken}, nameTaken, false},
		{"a member cannot catch up", []error{sealed, unconfirmed, sealed}, unconfirmed, false},
		{"the settings differ", []error{down, unknown, unconfirmed, differs}, differs, true},
		{"another member accepts the settings", []error{differs, nameTaken}, nameTaken, false},
	} {
		var faults []Fault
		for _, err := range test.round {
			faults = append(faults, Fault{Err: err})
		}
		if got, final := chooseRefusal(faults); got != test.want || final != test.final {
			t.Errorf("%s: got %+v, %t, want %+v, %t", test.name, got, final, test.want, test.final)
		}
	}
}
