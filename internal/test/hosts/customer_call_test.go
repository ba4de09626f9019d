//go:build linux

package hosts

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cloakroom/internal/test/upuser"
)

func TestIntegrationTheGuideToACustomersRightsRequestWorksAsWritten(t *testing.T) {
	integration(t, "jq")
	t.Parallel()
	u, page := upuser.New(t), ReadRunbook(t, "../../../docs/govern/rights.md")
	block := func(n int) string { return page.Take(t, "Answer a customer's call", n).Script }
	upuser.WriteText(t, u.Home, "schema.yaml", "fields: [{name: email, type: email, purposes: [contact], max_retention: 1y, unique: true}]\n")
	upWith(u, program(t, ""), "cloakroom-data --share-file share --backup-to none --schema schema.yaml")
	u.Exports += "export PATH='" + filepath.Dir(program(t, "")) + ":" + os.Getenv("PATH") + "'\n"
	id := u.Shell(`echo '{"email":"nora@example.org"}' | cloakroom deposit --token-file cloakroom-data/app.token | tee id; echo nora@example.org >address`)
	find := "{ " + block(2) + "} <address\n"
	got := u.Shell("exec 2>&1\n" + block(1) + "cloakroom object --purpose contact <id\ncloakroom search email --equals - <address\n" + find + block(3) +
		"grep -c nora@ report.html\ncloakroom erase --cancel $ID\ncloakroom erase --schedule $ID\n" + find +
		`echo '{"email":"nora@example.org"}' | cloakroom deposit --token-file cloakroom-data/app.token | cloakroom erase --cancel` + "\n" +
		"cloakroom erase $ID >receipt\n" + block(4) +
		"hint=$(cloakroom erase --status <receipt 2>&1 | grep -o 'jq [^`]*')\necho hint: $(eval \"$hint\" <receipt)\n" +
		"cloakroom audit query --subject $ID --token-file cloakroom-data/auditor.token")
	for _, want := range []string{"add --include-hidden", "is: objected", `"cancelled"`, "nothing was cancelled", "is: erasure-scheduled", "valid: " + id, "receipt about files", "hint: " + id, "search-hidden"} {
		if !strings.Contains(got, want) {
			t.Errorf("no %q in %s", want, got)
		}
	}
}
