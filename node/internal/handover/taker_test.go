package handover

import (
	"slices"
	"testing"

	"cloakroom/cluster/wire"
	"cloakroom/node/internal/membership"
)

func TestANodeThatJoinedAnewDoesNotUnsealItself(t *testing.T) {
	if taker := (&Taker{rejoined: true}); taker.mayUnsealItself() {
		t.Error("it may try the keyring file from before its removal")
	}
}

// Members up to 0.9.0 say that a node is unknown while they only lack its registration.
func TestAnUnknownNodeRefusalIsFinalForANewNodeOnlyIfAllMembersAgree(t *testing.T) {
	var (
		unknown  = &membership.Refusal{Verdict: wire.UnknownNode}
		copied   = &membership.Refusal{Verdict: wire.Copied}
		pending  = &membership.Refusal{Verdict: wire.Unadmitted}
		admitted = &membership.Refusal{Verdict: wire.NotNow, Text: "it has to renew its certificate first"}
	)
	members := []string{"n1", "n2"}
	for _, test := range []struct {
		name          string
		n1, n2        *membership.Refusal
		membersMayLag bool
		want          round
	}{
		{"the other is down", unknown, nil, true, round{explained: unknown}},
		{"the other knows the node", unknown, pending, true, round{pending: pending}},
		{"both say so", unknown, unknown, true, round{final: unknown}},
		{"the node is not new", unknown, nil, false, round{final: unknown}},
		{"lag cannot cause the refusal", copied, nil, true, round{final: copied}},
		{"they disagree on the admission", pending, admitted, true, round{pending: pending, explained: admitted}},
		{"one lacks the registration", unknown, admitted, true, round{explained: admitted, renewAt: []string{"n2"}}},
	} {
		got := sortRefusals(members, members, map[string]*membership.Refusal{"n1": test.n1, "n2": test.n2}, test.membersMayLag)
		same := got.final == test.want.final && got.pending == test.want.pending && got.explained == test.want.explained
		if !same || !slices.Equal(got.renewAt, test.want.renewAt) {
			t.Errorf("%s: got %+v, want %+v", test.name, got, test.want)
		}
	}
}
