package folder

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"cloakroom/cluster/disk"
)

func TestCheckFailsIfTheOpenFolderOrItsKeyringIsDeletedOrReplaced(t *testing.T) {
	for name, fault := range map[string]func(dir string) error{
		"folder deleted":  os.RemoveAll,
		"keyring deleted": func(dir string) error { return os.Remove(filepath.Join(dir, keyringFile)) },
		"replaced by a copy": func(dir string) error {
			return errors.Join(os.Rename(dir, dir+".old"), os.CopyFS(dir, os.DirFS(dir+".old")))
		},
	} {
		f, err := lockFolder(disk.OS(), t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(f.Check(), f.SaveKeyring([]byte("encrypted")), f.Check(), fault(f.dir)); err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(f.Check(), f.Close()); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
