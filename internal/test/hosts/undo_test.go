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

// The page is entered as written. Only the folder of the backups differs.
func TestTheUndoGuideRevertsAScriptsChangesAndKeepsLaterOnes(t *testing.T) {
	if _, err := exec.LookPath("curl"); err != nil || testing.Short() || os.Getenv("ROOT_ONLY") != "" {
		t.Skip("it is long, needs curl, and does not take root")
	}
	t.Parallel()
	addrs, err := ports.Free(3)
	must(t, err)
	cloakroom, backups, r := program(t, ""), t.TempDir(), &guideReader{folder: t.TempDir()}
	r.env = []string{"PATH=" + filepath.Dir(cloakroom) + ":" + os.Getenv("PATH"), "HOME=" + r.folder, "XDG_CONFIG_HOME=" + r.folder, "no_proxy=*",
		"CLOAKROOM_ADDR=http://" + addrs[0], "CLOAKROOM_OPERATOR_ADDR=" + addrs[1]}
	node := start(t, r.command(cloakroom, "up", "cloakroom-data", "--share-file", "share", "--backup-to", backups, "--listen", addrs[0], "--memory-lock", "off"))
	node.AwaitLine(t, "ready http", defaultTimeout)
	defer func() { must(t, node.Stop(defaultTimeout)) }() // after a kill, the backup that follows the revert could still be writing
	enter := func(command, want string) {
		t.Helper()
		out, _, code := run(r.command("sh", "-c", "exec 2>&1; "+command))
		if code != 0 || !regexp.MustCompile(want).MatchString(strings.TrimSpace(out)) {
			t.Fatalf("$ %s\ngot exit code %d and\n%s", command, code, out)
		}
	}
	const person = "00000000-0000-4000-8000-00000000000"
	curl := func(token, method, path, body string) string {
		if body != "" {
			body = `-H 'Content-Type: application/json' -d '{` + body + `}'`
		}
		return `curl -fsS -H "Authorization: Bearer $(cat ` + token + `)" -X ` + method + " $CLOAKROOM_ADDR/v1/subjects/" + path + " " + body
	}
	const app, script, login = "cloakroom-data/app.token", "cleanup.token", `"issuer":"https://login.example.org","subject":"s"`
	const ada, undefined = `"fields":{"display_name":"Ada","email":"ada@example.org"}`, `"fields":{"display_name":"undefined"}`
	const save = "cloakroom backup save --token-file cloakroom-data/operator.token " // sooner than the node's own
	enter("cloakroom principals create cleanup --like app --out cleanup.token --token-file cloakroom-data/access.token", "")
	for n := range 4 {
		enter(curl(app, "PUT", fmt.Sprint(person, n), ada), "")
	}
	enter(curl(app, "PUT", person+"2/source", login), "")
	enter(save+backups, "")
	from := time.Now().Format(time.RFC3339Nano)
	enter(curl(script, "PATCH", person+"0", undefined), "")
	enter(curl(script, "PATCH", person+"1", `"fields":{"email":null}`), "")
	enter(curl(script, "PATCH", person+"2", undefined), "")
	enter(curl(script, "POST", person+"2/erasure", ""), "")
	enter(curl(script, "PATCH", person+"3", undefined), "")
	enter(curl(app, "PUT", person+"4", ada), "")
	enter(save+backups, "")
	enter(curl(script, "PATCH", person+"4", undefined), "")
	to := time.Now().Format(time.RFC3339Nano)
	enter(curl(app, "PATCH", person+"3", `"fields":{"display_name":"Grace"}`), "")
	enter(curl(app, "PUT", person+"5", ada), "")

	r.local = strings.NewReplacer("/mnt/backups", backups)
	_, entries := r.saveFiles(t, "operate/undo.md")
	for _, entry := range entries {
		command, output := splitEntry(entry)
		enter(command, "^"+output+"$")
	}
	for n, name := range []string{"Ada", "Ada", "Ada", "Grace", "Ada", "Ada"} {
		enter(fmt.Sprint("cloakroom resolve --token-file cloakroom-data/app.token --purpose support --field display_name --field email ", person, n), "(?s)"+name+".*ada@example.org")
	}
	enter(curl(app, "POST", "by-source/lookup", login), person+"2")
	enter("cut -d, -f1 damage.csv | cloakroom backup revert --token-file cloakroom-data/operator.token "+backups+" --principal cleanup --from "+from+" --to "+to,
		`(?s)0 reverted.*4 need nothing.*1 changed-since`)
}
