package folder

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

// `sudo cp node.json node.json.bak` leaves such a file.
func TestCheckAccessIgnoresUnreadableFilesThatTheNodeDoesNotUse(t *testing.T) {
	if os.Geteuid() == 0 {
		t.Skip("root reads everything")
	}
	const replica = "shards/r-0123456789abcdef0123456789abcdef"
	for name, want := range map[string]error{
		nodeFile + ".bak": nil, nodeFile: fs.ErrPermission, nodeFile + ".tmp": fs.ErrPermission,
		"shards/lost+found": nil, replica + "/term.bak": nil, replica + "/term": fs.ErrPermission,
	} {
		dir := t.TempDir()
		if err := errors.Join(os.MkdirAll(filepath.Join(dir, replica), 0o700), os.WriteFile(filepath.Join(dir, name), nil, 0)); err != nil {
			t.Fatal(err)
		}
		if err := CheckAccess(dir); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", name, err, want)
		}
	}
}

func TestRootGivesFilesAwayOnlyInTheOwnersFolder(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	dir, roots := filepath.Join(t.TempDir(), "node"), t.TempDir()
	key := filepath.Join(roots, keyFile)
	err := errors.Join(os.WriteFile(key, nil, 0o600), os.Mkdir(dir, 0o700), os.Chown(dir, 65532, 65532))
	owner := ForeignOwner(dir)
	if err := errors.Join(err, os.Remove(dir), os.Symlink(roots, dir), owner.Restore(dir, "")); err != nil || owner == nil {
		t.Fatal(owner, err)
	}
	if info, err := os.Stat(key); err != nil || ownerOf(info).uid != 0 {
		t.Errorf("a link in the folder's place has given a file of root away: %v", err)
	}
}
