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

func TestAMembersFinalRefusalEndsTheRequestsForTheKeys(t *testing.T) {
	var (
		unknown  = &membership.Refusal{Verdict: wire.UnknownNode}
		lagging  = &membership.Refusal{Verdict: wire.NotNow, Text: membership.Unconfirmed + "the node is unknown"}
		copied   = &membership.Refusal{Verdict: wire.Copied}
		pending  = &membership.Refusal{Verdict: wire.Unadmitted}
		admitted = &membership.Refusal{Verdict: wire.NotNow, Text: "it has to renew its certificate first"}
	)
	members := []string{"n1", "n2"}
	for _, test := range []struct {
		name   string
		n1, n2 *membership.Refusal
		want   round
	}{
		{"both do not know the node", unknown, unknown, round{final: unknown}},
		{"the other is down", unknown, nil, round{final: unknown}},
		{"the folder is a copy", copied, nil, round{final: copied}},
		{"one lags, and the other knows the node", lagging, pending, round{pending: pending, explained: lagging}},
		{"one lags, and the other has the admission", lagging, admitted, round{explained: lagging, renewAt: []string{"n2"}}},
		{"they disagree on the admission", pending, admitted, round{pending: pending, explained: admitted}},
	} {
		got := sortRefusals(members, members, map[string]*membership.Refusal{"n1": test.n1, "n2": test.n2})
		same := got.final == test.want.final && got.pending == test.want.pending && got.explained == test.want.explained
		if !same || !slices.Equal(got.renewAt, test.want.renewAt) {
			t.Errorf("%s: got %+v, want %+v", test.name, got, test.want)
		}
	}
}
