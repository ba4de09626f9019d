//go:build linux

package hosts

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cloakroom"
	"cloakroom/internal/test/upuser"
)

func TestIntegrationAddressesAreRemovedFromNames(t *testing.T) {
	integration(t, "jq")
	t.Parallel()
	u, markers := upuser.New(t), ""
	upWith(u, program(t, ""), "cloakroom-data --share-file share --backup-to none")
	u.Exports += "export CLOAKROOM_TOKEN_FILE=cloakroom-data/app.token PATH='" + filepath.Dir(program(t, "")) + ":" + os.Getenv("PATH") + "'\n"
	for _, person := range []string{`"display_name":"nora@example.org"`, `"display_name":"Ivo @ home"`, `"phone":"+49301234567"`} {
		id, err := cloakroom.ParsePseudonym([]byte(u.Shell(`echo '{"email":"kept@example.org",` + person + `}' | cloakroom deposit`)))
		must(t, err)
		markers += id.Marker() + "\n"
	}
	upuser.WriteText(t, u.Home, "people.txt", markers)
	step := ReadRunbook(t, "../../../docs/operate/upgrade.md").Take(t, "Remove addresses that are stored as names", 1).Script
	u.Shell(step + "\n" + strings.ReplaceAll(step, "clean-up", "again"))
	if got := u.Shell("cloakroom export people.txt"); strings.Contains(got, "nora@") || !strings.Contains(got, "Ivo @ home") || strings.Count(got, "kept@") != 3 {
		t.Errorf("got %s", got)
	}
}
