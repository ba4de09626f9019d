package keyscmd

import (
	"strings"
	"testing"

	"cloakroom/client"
	"cloakroom/cmd/cloakroom/internal/cli"
)

func TestUnsealPrintsEveryMember(t *testing.T) {
	var out strings.Builder
	err := printUnseal(&cli.Env{Out: &out, JSON: true}, client.UnsealStatus{})
	const want = `{"sealed":false,"given":0,"needed":0,"lapses_s":0}`
	if got := strings.Join(strings.Fields(out.String()), ""); err != nil || got != want {
		t.Errorf("got %s, %v, want %s", got, err, want)
	}
}
