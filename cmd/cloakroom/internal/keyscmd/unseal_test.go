package keyscmd

import (
	"strings"
	"testing"

	"cloakroom/client"
	"cloakroom/internal/ui/cli"
)

func TestNewKeysWarnOfMissingRoles(t *testing.T) {
	var out strings.Builder
	f := newKeysFlags{set: true, to: client.Recipients{Operator: "a", Auditor: "b", Access: []string{"c", "d"}}}
	f.warn(&cli.Env{Err: &out})
	f.to.Auditor = ""
	f.warn(&cli.Env{Err: &out})
	if strings.Count(out.String(), "dual control") != 1 {
		t.Errorf("got %q, want one warning", &out)
	}
}

func TestUnsealPrintsEveryMember(t *testing.T) {
	var out strings.Builder
	err := printUnseal(&cli.Env{Out: &out, JSON: true}, client.UnsealStatus{})
	const want = `{"sealed":false,"given":0,"needed":0,"lapses_s":0}`
	if got := strings.Join(strings.Fields(out.String()), ""); err != nil || got != want {
		t.Errorf("got %s, %v, want %s", got, err, want)
	}
}
