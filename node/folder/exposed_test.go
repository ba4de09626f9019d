package folder

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestExposedListsOnlyFilesThatOtherUsersCanRead(t *testing.T) {
	dir, mount := t.TempDir(), t.TempDir()
	key, share, secret := filepath.Join(dir, keyFile), filepath.Join(dir, "share"), filepath.Join(mount, "share")
	const dated = "..2026_01_02_03_04_05.678"
	err := errors.Join(os.WriteFile(key, []byte("k"), 0o600), os.WriteFile(share, []byte("s"), 0o600),
		os.Mkdir(filepath.Join(mount, dated), 0o755), os.Symlink(dated, filepath.Join(mount, "..data")),
		os.Symlink("..data/share", secret), os.WriteFile(secret, []byte("s"), 0o600), os.Chmod(secret, 0o644))
	for _, c := range []struct {
		dir, key, share fs.FileMode
		want            string
	}{
		{0o700, 0o600, 0o400, ""},
		{0o770, 0o660, 0o440, ""}, // fsGroup
		{0o755, 0o600, 0o600, dir},
		{0o700, 0o644, 0o600, key},
		{0o700, 0o600, 0o444, share},
	} {
		if err := errors.Join(err, os.Chmod(dir, c.dir), os.Chmod(key, c.key), os.Chmod(share, c.share)); err != nil {
			t.Fatal(err)
		}
		got := Exposed(dir, []string{share, secret, "", "-", os.DevNull})
		if len(got) != min(len(c.want), 1) || len(got) == 1 && !strings.HasSuffix(got[0].Action, "`chmod o-rwx "+c.want+"`") {
			t.Errorf("%+v: got %q", c, got)
		}
	}
	if info, err := os.Stat(share); err != nil || exposedTo(info, nil) != "go" {
		t.Errorf("a foreign group keeps its access: %v", err)
	}
}
