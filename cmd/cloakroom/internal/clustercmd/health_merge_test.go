package clustercmd

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/health"
)

func TestHealthPrintsASharedFindingOnce(t *testing.T) {
	report := health.Report{
		Problems: []health.Finding{
			{Code: "sealed", Node: "n2", Text: "n2 is sealed", Action: "unseal it"},
			{Code: "sealed", Node: "n3", Text: "n3 is sealed", Action: "unseal it"},
			{Code: "node-down", Node: "n4", Text: "n4 is down", Action: "remove n4"},
			{Code: "node-down", Node: "n5", Text: "n5 is down", Action: "remove n5"},
		},
		Warnings: []health.Finding{
			{Code: "disk", Node: "n1", Text: "on n1, a disk is full", Action: "make room"},
			{Code: "clock", Node: "n1", Text: "n1 is 2s ahead", Action: "set it"},
			{Code: "clock", Node: "n2", Text: "n2 is 9s ahead", Action: "set it"},
			{Code: "disk", Node: "a", Text: "on a, a disk is full", Action: "make room"},
			{Code: "disk", Node: "eu-n1", Text: "on eu-n1, a disk is full", Action: "make room"},
			{Code: "tokens", Node: "n1", Text: "a token has no budget", Action: "guard it", Note: true},
			{Code: "tokens", Node: "n2", Text: "a token has no budget", Action: "guard it", Note: true},
		},
	}
	const want = `the cluster is not well
problem: n2 is sealed (the same for n3): unseal it
problem: n4 is down: remove n4
problem: n5 is down: remove n5
warning: on n1, a disk is full (the same for a, eu-n1): make room
warning: n1 is 2s ahead: set it
warning: n2 is 9s ahead: set it
note: a token has no budget: guard it
`
	printed := func(asJSON bool) string {
		var out strings.Builder
		if err := printHealth(&cli.Env{Out: &out, JSON: asJSON}, "the cluster", report); err != nil {
			t.Fatal(err)
		}
		return out.String()
	}
	if got := printed(false); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
	var got health.Report
	if err := json.Unmarshal([]byte(printed(true)), &got); err != nil {
		t.Fatal(err)
	}
	if !reflect.DeepEqual(got, report) {
		t.Errorf("--json: got %v, want %v", got, report)
	}
}
