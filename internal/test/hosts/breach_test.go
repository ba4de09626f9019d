//go:build linux

package hosts

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"cloakroom/internal/test/upuser"
)

func TestIntegrationTheBreachGuideListsAffectedPeopleInFiveCommands(t *testing.T) {
	integration(t)
	t.Parallel()
	u, page := upuser.New(t), ReadRunbook(t, "../../../docs/govern/breach.md")
	var steps strings.Builder
	for _, heading := range []string{"Suspend the token", "List whom it has read", "Replace the token", "Export the e-mail addresses"} {
		steps.WriteString(page.Take(t, heading, 1).Script)
	}
	if n := strings.Count(steps.String(), "cloakroom "); n > 5 {
		t.Errorf("the page has %d commands", n)
	}
	upuser.WriteText(t, u.Home, "schema.yaml", "fields: [{name: email, type: email, purposes: [contact, newsletter], max_retention: 1y}]\n")
	upWith(u, program(t, ""), "cloakroom-data --share-file share --backup-to none --schema schema.yaml")
	u.Exports += "export PATH='" + filepath.Dir(program(t, "")) + ":" + os.Getenv("PATH") + "'\n"
	u.Shell(`export CLOAKROOM_TOKEN_FILE=cloakroom-data/app.token
for who in plain objected held restricted leaving erased unread; do echo '{"email":"'$who'@example.org"}' | cloakroom deposit >$who; done
cat plain objected held restricted leaving erased | cloakroom resolve --field email
` + ReadRunbook(t, "../../../docs/govern/rights.md").Take(t, "Answer a customer's call", 1).Script + `
cloakroom object --purpose newsletter <objected
cloakroom hold <held
cloakroom restrict --all <restricted
cloakroom erase --schedule <leaving
cloakroom erase <erased`)

	fromTable := u.Shell("{ " + steps.String() + "} >said\ncat notify.csv")
	fromJSON := u.Shell(`cloakroom audit query --principal app --from 1d --to 2200-01-01 --json --token-file cloakroom-data/auditor.token |
cloakroom export - --left-join --field email --purpose contact --token-file app-2.token`)
	for who, email := range map[string]string{"plain": "plain@example.org", "objected": "objected@example.org", "held": "held@example.org", "restricted": "", "leaving": "", "erased": ""} {
		row := regexp.MustCompile("(?m)^" + strings.TrimSpace(u.Shell("cat "+who)) + ",.*,email(,.*)?," + email + "$")
		for _, got := range []string{fromTable, fromJSON} {
			if !row.MatchString(got) || strings.Contains(got, "unread") {
				t.Errorf("want %q for the person %s, and nobody unread, in\n%s", email, who, got)
			}
		}
	}
	got := u.Shell("cloakroom report $(cat restricted) --token-file privacy.token\ncloakroom resolve --field email --token-file cloakroom-data/app.token <plain || echo refused")
	if !strings.Contains(got, "restricted@example.org") || !strings.Contains(got, "refused") {
		t.Errorf("want the restricted address, and a refusal of the stolen token, in %s", got)
	}
}
