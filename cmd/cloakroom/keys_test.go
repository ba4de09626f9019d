package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"cloakroom/cmd/cloakroom/internal/daemon"
)

func TestUpRotatesItsKeyAndReplacesItsShare(t *testing.T) {
	t.Parallel()
	u := newUpUser(t)
	p, share := u.up(), filepath.Join(u.dir, "share")
	id, first := u.deposit(), u.shell(`cat "my shop/share"`)
	const operator = ` --token-file "my shop/operator.token"`
	const replace = `cloakroom keys rekey --replace --share-file "my shop/share"` + operator
	want := func(lines string, texts ...string) {
		t.Helper()
		out := u.shell(lines)
		for _, text := range texts {
			if !strings.Contains(out, text) {
				t.Errorf("%s: no %q in:\n%s", lines, text, out)
			}
		}
	}
	want("cloakroom keys rotate --wait"+operator, "epoch 2", "none is under way")
	want(`cloakroom keys confirm-share < "my shop/share"`, "No new shares wait", "since the cluster was founded")
	want(`echo age-encryption.org/v1 | cloakroom unseal --share-file - 2>&1 || true`, "still encrypted", "--share-file -")
	fingerprint := regexp.MustCompile(`fingerprint (\w+)`).FindStringSubmatch(u.shell("cloakroom keys show" + operator))[1]
	want(replace, "holds the new share", "as long as you keep backups")
	want(`cat "my shop"/share.old-`+fingerprint, first)
	p.end(syscall.SIGKILL)

	// The command has stopped before it could move the new share into place.
	must(t, os.Rename(share, share+".new"))
	must(t, os.WriteFile(share, []byte(first), 0o600))
	p = u.up()
	u.await(p, "a share file is ignored")
	want(replace+" --json", `"old_file"`)
	want("cloakroom keys show --wait --json"+operator, `"lowest_epoch": 3`)
	p.end(syscall.SIGKILL)

	u.up()
	u.resolves(id, "")
	want(`cloakroom keys confirm-share < "my shop/share"`, "in force since 2")
	want(`cat "my shop"/share.old-`+fingerprint+` | cloakroom keys confirm-share 2>&1 || echo "code $?"`, "replaced", "code ")
	want(`cloakroom keys rekey --cancel`+operator+` 2>&1 || true`, "no new shares wait")
}

func TestUpGetsNewKeysAsTheManualSays(t *testing.T) {
	if testing.Short() {
		t.Skip("long: it starts a real node three times")
	}
	if _, err := exec.LookPath("age-keygen"); err != nil {
		t.Skip("age is not installed")
	}
	t.Parallel()
	page, err := os.ReadFile("../../docs/operate/keys.md")
	must(t, err)
	_, section, _ := strings.Cut(strings.ReplaceAll(string(page), "cloakroom-data", "'my shop'"), "### New keys for one node")
	blocks := regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(section, 4)
	u := newUpUser(t)
	p := u.up()
	id, old := u.deposit(), u.shell("cat 'my shop/share'")
	start := func(block string) *upProcess {
		p.end(syscall.SIGTERM)
		before, flags, _ := strings.Cut(block, "cloakroom up 'my shop'")
		u.shell(before)
		return u.start(strings.Fields(flags)...)
	}
	p = start(blocks[0][1])
	until(t, "the node is sealed", func() bool {
		return strings.Contains(u.shell(`CLOAKROOM_TOKEN_FILE= cloakroom status --addr "$CLOAKROOM_OPERATOR_ADDR" 2>&1 || true`), "shares given")
	})
	u.shell(blocks[1][1])
	u.ready(start(blocks[2][1]))
	u.shell(blocks[3][1])
	u.resolves(id, "")
	u.shell("cloakroom health --wait --token-file 'my shop/operator.token'")
	if list := u.shell("cloakroom principals list --token-file 'my shop/access.token' | grep app-2"); !strings.Contains(list, daemon.AppBudget) || u.shell("cat share.old") != old {
		t.Errorf("the budget or the old share is lost: %s", list)
	}
}
