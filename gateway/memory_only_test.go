package gateway_test

import (
	"syscall"
	"testing"
	"time"

	"cloakroom/internal/test/upuser"
)

func TestASignInRefillsAMemoryOnlyClusterButRevivesNoSession(t *testing.T) {
	if testing.Short() {
		t.Skip("restarts a real node")
	}
	t.Parallel()
	g := newGatewayRigWith(t, gatewaySchema, gatewayFile, "--memory-only")
	before := g.visitor("Ada").signIn()
	copied := before.copy()
	before.call("/sign-out", " ", "Origin", shopOrigin)
	g.node.End(syscall.SIGKILL)
	g.node = g.Up()
	upuser.Until(t, "the gateway is ready", func() bool { return before.call("/readyz", "").status == 200 })
	g.ahead.Add(int64(3 * time.Minute))

	// Nobody has accepted the loss, and the address is unique.
	after := g.visitor("Ada")
	after.claims = before.claims
	after.signIn()
	g.equal("the pseudonym", after.id, before.id)
	g.contains("the values", after.sees(after.id, "display_name email"), "Ada Quillfeather, ")
	g.equal("a session that was signed out", copied.sees(after.id, "display_name"), "401")
}
