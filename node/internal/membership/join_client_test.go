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
		name          string
		round         []error
		tokenMayBeNew bool
		want          *Refusal
		final         bool
	}{
		{"nobody answers", []error{down, down}, true, nil, false},
		{"nobody knows the token", []error{unknown, unknown}, true, unknown, true},
		{"its maker may be down", []error{down, unknown}, true, unknown, false},
		{"its maker may be sealed", []error{sealed, unknown}, true, unknown, false},
		{"every member would know it by now", []error{down, sealed, unconfirmed, unknown}, false, unknown, true},
		{"another member knows it", []error{unknown, nameTaken}, false, nameTaken, false},
		{"a member cannot catch up", []error{sealed, unconfirmed, sealed}, false, unconfirmed, false},
		{"the settings differ", []error{down, unknown, unconfirmed, differs}, true, differs, true},
		{"another member accepts the settings", []error{differs, nameTaken}, true, nameTaken, false},
	} {
		var faults []Fault
		for _, err := range test.round {
			faults = append(faults, Fault{Err: err})
		}
		if got, final := chooseRefusal(faults, test.tokenMayBeNew); got != test.want || final != test.final {
			t.Errorf("%s: got %+v, %t, want %+v, %t", test.name, got, final, test.want, test.final)
		}
	}
}
