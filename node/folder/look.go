package folder

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"cloakroom/cluster/disk"
)

// Look returns what node.json says of the node in the folder dir, without a lock:
// the node may be running. It returns [ErrNone] where there is no node.
func Look(fsys disk.FS, dir string) (node Node, err error) {
	if err := vacant(fsys, dir); err != nil {
		return node, err
	}
	data, err := fsys.ReadFile(filepath.Join(dir, nodeFile))
	if err == nil {
		err = node.decode(data)
	}
	if err != nil {
		return node, fmt.Errorf("look into folder %s: %s: %w", dir, nodeFile, err)
	}
	return node, nil
}

// vacant says what a folder is in which no node was made, nil for that of a node.
// It leaves nothing there.
func vacant(fsys disk.FS, dir string) error {
	if _, err := fsys.Stat(filepath.Join(dir, nodeFile)); !errors.Is(err, fs.ErrNotExist) {
		return nil // whoever reads it tells of other errors
	}
	entries, err := fsys.ReadDir(dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return &noneError{"there is no folder " + dir}
	case err != nil:
		return fmt.Errorf("read folder: %w", err)
	}
	for _, entry := range entries {
		if name := entry.Name(); name != lockFile && name != lostAndFound {
			return &noneError{"the folder " + dir + " has other files, and none of a node"}
		}
	}
	return &noneError{"the folder " + dir + " is empty"}
}

// noneError is an [ErrNone] that says what is there instead.
type noneError struct{ text string }

func (e *noneError) Error() string { return e.text }
func (e *noneError) Unwrap() error { return ErrNone }

// Logs returns where the folder dir, or a copy of it, has the logs of the directory and those
// of shards.
func Logs(dir string) (directory, shards string) {
	return filepath.Join(dir, directoryDir), filepath.Join(dir, shardsDir)
}
