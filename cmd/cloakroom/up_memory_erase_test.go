package main

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"cloakroom/internal/test/upuser"
)

const acceptLoss = "cloakroom shards accept-loss --yes" + asOperator

// chosenID returns a pseudonym that an application has drawn.
func chosenID(n int) string { return fmt.Sprintf("0b5c1f3e-8a4d-4e6f-9b2a-%012d", n) }

// wantSignIn stores a name under a pseudonym, and checks the status code.
func (u *upUser) wantSignIn(id, want string) {
	u.Helper()
	got := u.Shell(`curl -sS -X PUT -H "Authorization: Bearer $(cat 'my shop/app.token')" -H 'Content-Type: application/json' ` +
		`$CLOAKROOM_ADDR/v1/subjects/` + id + ` -d '{"fields":{"display_name":"Ada"}}' -w '%{http_code}'`)
	if !strings.HasSuffix(got, want) {
		u.Errorf("the sign-in got %s, want %s", got, want)
	}
}

func TestAnErasureHoldsForSomebodyWhoHasNotSignedInSinceTheRestart(t *testing.T) {
	u := longUpUser(t, testing.Short())
	early, scheduled, erased, cancelled, held, blocked := chosenID(1), chosenID(2), chosenID(3), chosenID(4), chosenID(5), chosenID(6)
	p := u.Up("--memory-only", "--safe", "--backup-to", "none")
	u.fails("cloakroom erase --schedule --yes "+scheduled, "no such subject") // nobody is lost yet
	u.wantSignIn(held, "201")
	const newPrincipal = "cloakroom principals create --all-fields --token-file 'my shop/access.token' "
	const withRights = " --token-file rights.token"
	u.Shell(newPrincipal + "rights --action rights --out rights.token")
	u.Shell("cloakroom hold " + held + withRights)
	p.End(syscall.SIGKILL)

	p = u.Up()
	u.Shell("cloakroom erase --schedule --yes " + early)
	u.Shell(acceptLoss)
	u.wantOutput("cloakroom erase --schedule --yes "+scheduled+" "+cancelled+" 2>&1", "found nobody under "+scheduled)
	u.wantOutput("cloakroom erase --yes "+erased+u.asPrivacy(), `"unknown":true`)
	u.fails("cloakroom erase --yes "+chosenID(7), "only with a delay")
	u.fails("cloakroom erase --yes --block-source "+blocked+u.asPrivacy(), "marked as erased")
	u.fails("cloakroom erase --schedule --yes "+held, "hold")
	u.fails("cloakroom erase --yes "+held+u.asPrivacy(), "hold")
	u.wantOutput("cloakroom erase --pending"+withRights, cancelled)
	u.wantSignIn(cancelled, "409")
	u.wantOutput("cloakroom erase --cancel "+cancelled+withRights, `"state":"cancelled"`)
	for range 2 {
		for _, id := range []string{early, scheduled, erased, blocked} {
			u.wantSignIn(id, "409")
		}
		u.wantSignIn(cancelled, "201")
		u.wantOutput("cloakroom erase --schedule --yes "+scheduled, `"state":"scheduled"`)
		p.End(syscall.SIGKILL)
		p = u.Up()
		u.Shell(acceptLoss)
	}

	u.Shell(newPrincipal + "brief --action schedule-erase --erase-delay 1s --erase-budget 1/1h --out brief.token")
	u.Shell("cloakroom erase --schedule --yes --token-file brief.token " + chosenID(8))
	u.fails("cloakroom erase --schedule --yes --token-file brief.token "+chosenID(9), "budget")
	u.wantSignIn(chosenID(9), "201")

	// A caller of another domain cannot tell a stored person from an unknown one, and erases neither.
	u.Shell("cloakroom domains create other" + asAuditor)
	u.Shell(newPrincipal + "other --action erase --domain other --out other.token")
	for _, erase := range []string{"cloakroom erase --yes --token-file other.token ", "cloakroom erase --schedule --yes --token-file other.token "} {
		u.fails(erase+chosenID(9), "a grant for all domains")
		u.fails(erase+chosenID(10), "a grant for all domains")
	}
	u.wantSignIn(chosenID(10), "201")
}

func TestAMemoryOnlyNodeWithBackupsErasesUnknownPseudonymsOnlyAfterALoss(t *testing.T) {
	u := longUpUser(t, testing.Short())
	p := u.Up("--memory-only", "--backup-to", "backups", "--safe=false")
	u.deposit()
	p.End(syscall.SIGTERM)
	p = u.Up()
	u.fails("cloakroom erase --yes "+chosenID(1), "no such subject")
	u.wantSignIn(chosenID(1), "201")
	u.cutPower(p)
	u.Up()
	u.Shell(acceptLoss)
	u.Shell("cloakroom erase --yes " + chosenID(2))
	u.wantSignIn(chosenID(2), "409")
}

func TestAMemoryOnlyNodeSaysThatItsPeopleGoToTheDisk(t *testing.T) {
	u := longUpUser(t, testing.Short())
	p := u.Up("--memory-only", "--backup-to", "none")
	ada := u.deposit()
	const change = "cloakroom settings set recovery.mode continuous" + asOperator + " 2>&1"
	u.wantOutput(change, "That cannot be undone.\nrecovery.mode is continuous")
	if again := u.Shell(change); strings.Contains(again, "warning") {
		t.Errorf("a repeated change warns: %s", again)
	}
	upuser.Until(t, "the logs are on disk", func() bool {
		return strings.Contains(u.Shell("cloakroom settings show"+asOperator), "no way back")
	})
	for range 2 {
		p.End(syscall.SIGTERM)
		p = u.upWith("--memory-only", "KEEPS PEOPLE ON ITS DISK")
		u.resolves(ada, "")
		u.Shell("sed -i '/^recovery:/d' 'my shop/node.yaml'")
	}
}
