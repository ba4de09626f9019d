package main

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

func TestTheManualVerifiesASignedRelease(t *testing.T) {
	page, err := os.ReadFile("../README.md")
	check(t, err)
	verify := regexp.MustCompile("(?s)```sh\n(echo \"cloakroom .*?)```").FindSubmatch(page)
	if verify == nil {
		t.Fatal("deploy/README.md has no commands that verify a signature")
	}
	out, files := t.TempDir(), map[string][]byte{"cloakroom_1": []byte("program")}
	sh(t, `cd "$1"; for key in release other; do ssh-keygen -q -t ed25519 -N "" -f $key; done`, out)
	verdict := func() string {
		return sh(t, `cd "$1"; if sh -c "$2" >/dev/null 2>&1; then echo good; else echo refused; fi`, out, string(verify[1]))
	}
	for _, c := range []struct{ key, change, want string }{
		{"release", "", "good"},
		{"", "", "refused"}, // the signature of the previous build is gone
		{"other", "", "refused"},
		{"release", `echo changed >cloakroom_1`, "refused"},
		{"release", `echo changed >cloakroom_1; sha256sum cloakroom_1 >SHA256SUMS`, "refused"},
	} {
		check(t, publish(out, files))
		if c.key != "" {
			check(t, sign(out, filepath.Join(out, c.key)))
		}
		sh(t, `cd "$1"; `+c.change, out)
		equal(t, verdict(), c.want)
	}
}
