package accesscmd

import (
	"strings"
	"testing"

	"cloakroom/client"
	"cloakroom/internal/ui/cli"
)

func TestAnApproverSeesFormatCharactersEscaped(t *testing.T) {
	const issuer, want = "é\u202e\u200b\U000e0041b", `é\u202e\u200b\udb40\udc41b`
	var out strings.Builder
	env := &cli.Env{Out: &out, Err: &out}

	printApproval(env, &client.Approval{Description: "Its grant:\n" + issuer})
	if !strings.Contains(out.String(), "  Its grant:\n  "+want+"\n") {
		t.Errorf("approvals list shows %q", out.String())
	}

	out.Reset()
	var request client.Request
	request.Principal.Issuers = []string{issuer}
	if err := printRequests(env, []client.Request{request}); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(out.String(), want) {
		t.Errorf("principals requests shows %q", out.String())
	}
}
