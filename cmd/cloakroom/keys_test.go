package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"filippo.io/age"

	"cloakroom/cmd/cloakroom/internal/upcmd"
	"cloakroom/internal/test/upuser"
)

func TestUpRotatesItsKeyAndReplacesItsShare(t *testing.T) {
	t.Parallel()
	u := newUpUser(t).withTwoShards()
	p, share := u.Up(), filepath.Join(u.Home, upuser.Share)
	id, first := u.deposit(), u.Shell(`cat keys/share`)
	const operator = ` --token-file "my shop/operator.token"`
	const replace = `cloakroom keys rekey --replace --share-file keys/share` + operator
	want := func(lines string, texts ...string) {
		t.Helper()
		out := u.Shell(lines)
		for _, text := range texts {
			if !strings.Contains(out, text) {
				t.Errorf("%s: no %q in:\n%s", lines, text, out)
			}
		}
	}
	want("cloakroom keys rotate --wait"+operator, "epoch 2", "none is under way")
	want(`cloakroom keys confirm-share < keys/share`, "No new shares wait", "since the cluster was founded")
	want(`echo age-encryption.org/v1 | cloakroom unseal --share-file - 2>&1 || true`, "still encrypted", "--share-file -")
	fingerprint := regexp.MustCompile(`fingerprint (\w+)`).FindStringSubmatch(u.Shell("cloakroom keys show" + operator))[1]
	want(replace, "holds the new share", "as long as you keep backups")
	want(`cat keys/share.old-`+fingerprint, first)
	p.End(syscall.SIGKILL)

	// The command has stopped before it could move the new share into place.
	must(t, os.Rename(share, share+".new"))
	must(t, os.WriteFile(share, []byte(first), 0o600))
	p = u.Up()
	u.Await(p, "a share file is ignored")
	want(replace+" --json", `"old_file"`)
	want("cloakroom keys show --wait --json"+operator, `"lowest_epoch": 3`)
	p.End(syscall.SIGKILL)

	u.Up()
	u.resolves(id, "")
	want(`cloakroom keys confirm-share < keys/share`, "in force since 2")
	want(`cat keys/share.old-`+fingerprint+` | cloakroom keys confirm-share 2>&1 || echo "code $?"`, "replaced", "code ")
	want(`cloakroom keys rekey --cancel`+operator+` 2>&1 || true`, "no new shares wait")
}

func TestReplacingAShareFollowsItsLinkAndSurvivesInterruptions(t *testing.T) {
	u := longUpUser(t, testing.Short()).withTwoShards()
	u.Shell("mkdir disk; mv keys/share disk; ln -s ../disk/share keys/share")
	p := u.Up()
	const replace = "cloakroom keys rekey --replace --share-file keys/share" + asOperator
	const check = `; test -L keys/share; cloakroom keys confirm-share < disk/share | grep 'No new shares wait'
		! ls keys/share.new keys/share.old-* disk/share.new 2>/dev/null | grep .`
	identity, err := age.GenerateX25519Identity()
	must(t, err)
	order := "rm -rf out; cloakroom keys rekey --out out --share-file keys/share --custodian " + identity.Recipient().String() + asOperator
	u.Shell(replace + check)

	// It has stopped after the node made a share, which is in no file.
	u.Shell(order + "; " + replace + check)

	// The share that it has left is not the cluster's any more, but backups may need it.
	u.Shell("left=$(ls disk/share.old-* | head -1); mv $left disk/share.new; " + replace + "; test -e $left" + check)

	// It has stopped before it could move the new share into place. Release 0.12.0 kept that beside the link.
	for _, pending := range []string{"disk/share.new", "keys/share.new"} {
		u.Shell("cp disk/share before; " + replace)
		p.End(syscall.SIGKILL)
		u.Shell("cp disk/share after; mv disk/share " + pending + "; mv before disk/share")
		p = u.Up()
		u.Shell(replace + "; cmp after disk/share" + check)
	}
}

func TestUpGetsNewKeysAsTheManualSays(t *testing.T) {
	if testing.Short() {
		t.Skip("long: it starts a real node three times")
	}
	if _, err := exec.LookPath("age-keygen"); err != nil {
		t.Skip("age is not installed")
	}
	t.Parallel()
	t.Run("on disk", func(t *testing.T) { replaceKeysOfUp(t) })
	t.Run("memory only", func(t *testing.T) { replaceKeysOfUp(t, "--memory-only", "--backup-to", "backups") })
}

func replaceKeysOfUp(t *testing.T, flags ...string) {
	t.Parallel()
	page, err := os.ReadFile("../../docs/operate/keys.md")
	must(t, err)
	_, section, _ := strings.Cut(strings.NewReplacer("cloakroom-data", "'my shop'", "/mnt/", "").Replace(string(page)), "### New keys for one node")
	blocks := regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(section, 4)
	u := newUpUser(t)
	p := u.Up(flags...)
	id, old := u.deposit(), u.Shell("cat keys/share")
	start := func(block string) *upuser.Program {
		p.End(syscall.SIGTERM)
		before, flags, _ := strings.Cut(block, "cloakroom up 'my shop'")
		u.Shell(before)
		return u.Start(strings.Fields(flags)...)
	}
	p = start(blocks[0][1])
	upuser.Until(t, "the node is sealed", func() bool {
		return strings.Contains(u.Shell(`CLOAKROOM_TOKEN_FILE= cloakroom status --addr "$CLOAKROOM_OPERATOR_ADDR" 2>&1 || true`), "shares given")
	})
	replace := blocks[1][1]
	if len(flags) > 0 {
		replace = strings.Replace(replace, "--new-keys", `--new-keys --from "$PWD/`+u.Shell(newestBackup)+`"`, 1)
	}
	u.Shell(replace)
	u.Ready(start(blocks[2][1]))
	u.Shell(blocks[3][1])
	if got := u.Shell("cat keys/share.fingerprint"); got != u.clusterFingerprint() || got == u.Shell("cat share.old.fingerprint") {
		t.Errorf("the fingerprint beside the new share is %s, which is not the new one", got)
	}
	u.resolves(id, "--token-file 'my shop/app.token'") // `up` could not advertise it yet
	u.Shell("cloakroom health --wait --token-file 'my shop/operator.token'")
	if list := u.Shell("cloakroom principals list --token-file 'my shop/access.token' | grep app-2"); !strings.Contains(list, upcmd.AppBudget) || u.Shell("cat share.old") != old {
		t.Errorf("the budget or the old share is lost: %s", list)
	}
}
