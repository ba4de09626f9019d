package gateway_test

import (
	"strings"
	"testing"
)

func TestAnAddressInTheNameFieldIsWarnedOfOnce(t *testing.T) {
	if testing.Short() {
		t.Skip("long: it starts a real node and a gateway of its own")
	}
	t.Parallel()
	g := newGatewayRig(t)
	warnings := func() int { return strings.Count(g.log.String(), "an e-mail address as the name") }
	signIn := func(userName string) string {
		ada := g.visitor("Ada")
		ada.claims["preferred_username"] = userName
		return ada.signIn().sees(ada.id, "display_name")
	}
	g.equal("the default claim", []any{signIn("ada@quillfeather.example"), warnings()}, "[Ada Quillfeather 0]")
	g.useProvider(admitAll + ", fields: { display_name: preferred_username, email: email }")
	g.equal("a user name", []any{signIn("ada"), warnings()}, "[ada 0]")
	g.equal("an address", []any{signIn("ada@quillfeather.example"), warnings()}, "[ada@quillfeather.example 1]")
	g.equal("another", []any{signIn("bob@quillfeather.example"), warnings()}, "[bob@quillfeather.example 1]")
}
