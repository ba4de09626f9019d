//go:build linux

package hosts

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"cloakroom/internal/test/ports"
)

// The page is entered as written. Only the folder of the backups and the two times differ.
func TestThePageOnUndoingAMistake(t *testing.T) {
	if _, err := exec.LookPath("curl"); err != nil || testing.Short() || os.Getenv("ROOT_ONLY") != "" {
		t.Skip("it is long, needs curl, and does not take root")
	}
	t.Parallel()
	addrs, err := ports.Free(3)
	must(t, err)
	cloakroom, backups, r := program(t, ""), t.TempDir(), &guideReader{folder: t.TempDir()}
	r.env = []string{"PATH=" + filepath.Dir(cloakroom) + ":" + os.Getenv("PATH"), "HOME=" + r.folder, "XDG_CONFIG_HOME=" + r.folder, "no_proxy=*",
		"CLOAKROOM_ADDR=http://" + addrs[0], "CLOAKROOM_OPERATOR_ADDR=" + addrs[1]}
	start(t, r.command(cloakroom, "up", "cloakroom-data", "--safe", "--backup-to", backups, "--listen", addrs[0], "--memory-lock", "off")).
		AwaitLine(t, "ready http", defaultTimeout)
	enter := func(command, want string) {
		t.Helper()
		out, _, code := run(t.Context(), r.command("sh", "-c", "exec 2>&1; "+command))
		if code != 0 || !regexp.MustCompile(want).MatchString(strings.TrimSpace(out)) {
			t.Fatalf("$ %s\ngot exit code %d and\n%s", command, code, out)
		}
	}
	const person = "00000000-0000-4000-8000-00000000000"
	call := func(method, path, fields string) {
		t.Helper()
		if fields != "" {
			fields = `-H 'Content-Type: application/json' -d '{"fields":{` + fields + `}}'`
		}
		enter(`curl -fsS -H "Authorization: Bearer $(cat cloakroom-data/app.token)" -X `+method+" $CLOAKROOM_ADDR/v1/subjects/"+person+path+" "+fields, "")
	}
	const ada, undefined = `"display_name":"Ada","email":"ada@example.org"`, `"display_name":"undefined"`
	for n := range 4 {
		call("PUT", fmt.Sprint(n), ada)
	}
	enter("cloakroom backup save --token-file cloakroom-data/operator.token "+backups, "") // sooner than the node's own
	from := time.Now().Format(time.RFC3339Nano)
	call("PATCH", "0", undefined)
	call("PATCH", "1", `"email":null`)
	call("POST", "2/erasure", "")
	call("PATCH", "3", undefined)
	call("PUT", "4", ada)
	call("PATCH", "4", `"display_name":"Ada"`)
	call("PUT", "6", ada)
	to := time.Now().Format(time.RFC3339Nano)
	call("PATCH", "3", `"display_name":"Grace"`)
	call("PUT", "5", ada)

	r.local = strings.NewReplacer("/mnt/backups", backups, "--from 20m --to 5m", "--from "+from+" --to "+to)
	_, entries := r.saveFiles(t, "operate/undo.md")
	for _, entry := range entries {
		command, output := splitEntry(entry)
		enter(command, "^"+output+"$")
	}
	for n, name := range []string{"Ada", "Ada", "Ada", "Grace", "Ada", "Ada"} {
		enter(fmt.Sprint("cloakroom resolve --token-file cloakroom-data/app.token --purpose support --field display_name --field email ", person, n), "(?s)"+name+".*ada@example.org")
	}
	enter("cut -d, -f1 damage.csv | cloakroom backup revert --token-file cloakroom-data/operator.token "+backups+" --from "+from+" --to "+to,
		`(?s)0 reverted.*3 need nothing.*1 changed-since`)
}
