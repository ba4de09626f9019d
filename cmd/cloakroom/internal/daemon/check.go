package daemon

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"cloakroom/cmd/cloakroom/nodefile"
	"cloakroom/node"
)

// checkFilesAndFolders returns the files that `node run` could not read on this machine, and the
// places where it could not write. It changes nothing and opens no port, because the node may be running.
func checkFilesAndFolders(f *nodefile.File) (faults []nodefile.Fault) {
	check := func(key string, err error) {
		if err != nil {
			line, _ := f.Given(key)
			faults = append(faults, nodefile.Fault{Line: line, Key: key, Text: err.Error()})
		}
	}
	_, foreign := node.CheckFolder(f.Node.Data, f.Node.Name)
	var denied error // reported first, because its text names the remedy
	if errors.Is(foreign, fs.ErrPermission) {
		denied = foreign
	}
	check("node.data", cmp.Or(denied, checkWritableFolder(f.Node.Data),
		checkOpenable(filepath.Join(f.Node.Data, "node.json"), os.O_RDONLY), checkOpenable(filepath.Join(f.Node.Data, "node.key"), os.O_RDONLY), foreign))
	if f.TLSFiles() {
		check("api.tls", (&certReloader{cert: f.API.Cert, key: f.API.Key}).loadAndCheck())
	}
	if f.Browser.Cert != "" {
		check("browser.tls", (&certReloader{setting: "browser.tls", cert: f.Browser.Cert, key: f.Browser.Key}).loadAndCheck())
	}
	if socket := f.OperatorSocket(); socket != "" {
		check("operator.listen", checkSocketPath(socket))
	}
	if _, given := f.Given("audit.file"); given {
		check("audit.file", cmp.Or(checkWritableFolder(filepath.Dir(f.Audit.File)), checkOpenable(f.Audit.File, os.O_RDWR)))
	}
	return faults
}

// checkOpenable checks that a file can be opened with flag. A missing file is no error.
func checkOpenable(path string, flag int) error {
	file, err := os.OpenFile(path, flag, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return file.Close()
}

// checkWritableFolder checks that files can be created in a folder, or that a missing folder can
// be created.
func checkWritableFolder(path string) error {
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist) && path != filepath.Dir(path):
		return checkWritableFolder(filepath.Dir(path))
	case err != nil:
		return err
	case !info.IsDir():
		return fmt.Errorf("%s is not a folder", path)
	}
	if err := writable(path); err != nil {
		return fmt.Errorf("this user can't write in %s: %w", path, err)
	}
	return nil
}

// checkSocketPath checks that a socket can be created at path.
func checkSocketPath(path string) error {
	folder := filepath.Dir(path)
	if _, err := os.Stat(folder); err != nil {
		return err // `node run` does not create this folder
	}
	info, err := os.Lstat(path)
	if err == nil && info.Mode()&os.ModeSocket == 0 {
		return fmt.Errorf("%s exists and is not a socket", path)
	}
	return checkWritableFolder(folder)
}
