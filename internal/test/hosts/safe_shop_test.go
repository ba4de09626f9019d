//go:build linux

package hosts

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// safeShop is the node that the manual recommends, that of `up`, with three customers whom careless code harms.
type safeShop struct {
	URL, Token string
	// Objected is Nora Berg, nora@example.org. She has objected to the newsletter, and must keep her name and her login.
	// Restricted is Ivo Quell, ivo@example.org, for all purposes. Leaving is Mia Roth, mia@example.org, whose erasure is scheduled.
	// These two must get labels, and must break no page.
	Objected, Restricted, Leaving string
}

// addCustomers stores the three customers in the node that runs in the folder cloakroom-data of dir, at those two ports.
func addCustomers(t *testing.T, dir, api, operator string) *safeShop {
	t.Helper()
	r := &guideReader{folder: dir, env: []string{"PATH=" + filepath.Dir(program(t, "")) + ":" + os.Getenv("PATH"), "RUNTIME_DIRECTORY=" + dir, "XDG_CONFIG_HOME=" + dir,
		"CLOAKROOM_ADDR=http://" + api, "CLOAKROOM_OPERATOR_ADDR=" + operator, "CLOAKROOM_TOKEN_FILE=cloakroom-data/app.token"}}
	stdout, stderr, code := run(r.command("bash", "-ec", `
		add() { echo "{\"display_name\":\"$1\",\"email\":\"$2@example.org\"}" | cloakroom deposit; }
		nora=$(add "Nora Berg" nora); ivo=$(add "Ivo Quell" ivo); mia=$(add "Mia Roth" mia)
		{
			cloakroom principals create privacy --action rights --all-domains --purpose any --out privacy.token --token-file cloakroom-data/access.token
			cloakroom object $nora --purpose newsletter --token-file privacy.token
			cloakroom restrict $ivo --all --token-file privacy.token
			cloakroom erase --schedule --yes $mia
		} >&2
		echo $nora $ivo $mia $(cat cloakroom-data/app.token)`))
	s := &safeShop{URL: "http://" + api}
	if _, err := fmt.Fscan(strings.NewReader(stdout), &s.Objected, &s.Restricted, &s.Leaving, &s.Token); err != nil || code != 0 {
		t.Fatalf("add the customers: exit code %d, %v\n%s", code, err, stderr)
	}
	return s
}

// Env returns the variables with which a guide's code, and the checks after it, find the node and the customers.
func (s *safeShop) Env() []string {
	return []string{"CLOAKROOM_ADDR=" + s.URL, "CLOAKROOM_TOKEN=" + s.Token, "OBJECTED=" + s.Objected, "RESTRICTED=" + s.Restricted, "LEAVING=" + s.Leaving}
}
