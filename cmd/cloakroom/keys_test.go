package main

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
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
	want(replace, "holds the new share")
	want(`cat "my shop"/share.before-*`, first)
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
	want(`cloakroom keys confirm-share < "my shop/share"`, "in force")
	want(`cat "my shop"/share.before-* | cloakroom keys confirm-share 2>&1 || echo "code $?"`, "replaced", "code ")
	want(`cloakroom keys rekey --cancel`+operator+` 2>&1 || true`, "no new shares wait")
}
