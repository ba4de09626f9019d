package folder

import (
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"

	"cloakroom/cluster/wal"
)

// NextBoot sets the boot number to one above the last one that reached the directory. A start that was refused
// or got no keys uses up no number, so an old copy of a folder stays below the number that the cluster has
// registered. Call it before the cluster port opens.
func (f *Folder) NextBoot() error {
	count, err := f.Count()
	if err != nil {
		return err
	}
	latest := f.latestBoot()
	return f.Update(func(node *Node) { node.Boot = max(node.DirectoryBoot+1, count+1, latest) })
}

// latestBoot returns the highest boot number in the folder's logs, or 0 if there is no log. It may
// exceed DirectoryBoot in node.json, because a start can write its number into the logs and then fail.
// Such a log refuses a lower number.
func (f *Folder) latestBoot() (latest uint64) {
	for _, dir := range []string{f.DirectoryDir(), f.ShardsDir()} {
		entries, err := wal.Folders(f.fs, dir)
		if err != nil {
			continue // no logs yet; other errors are reported when the logs are opened
		}
		for _, entry := range entries {
			if strings.Contains(entry.Name(), wal.AsideMark) {
				continue
			}
			if _, boot, err := wal.Inspect(f.fs, filepath.Join(dir, entry.Name())); err == nil {
				latest = max(latest, boot)
			}
		}
	}
	return latest
}

// SaveDirectoryBoot records in node.json the boot number with which the directory's log was opened.
func (f *Folder) SaveDirectoryBoot(boot uint64) error {
	return f.Update(func(node *Node) { node.DirectoryBoot = boot })
}

// RaiseBoot raises the boot number above the one that the cluster has registered. It is called when the
// folder turns out to be an old copy. The folder's earlier contents are then recognizable as old, even
// after a crash.
func (f *Folder) RaiseBoot(registered uint64) (boot uint64, err error) {
	err = f.Update(func(node *Node) {
		boot = max(node.Boot, registered) + 1
		node.Boot, node.DirectoryBoot = boot, boot
	})
	return boot, err
}

// Count returns the highest boot number that the directory may know, or 0 if none was saved. That number
// grows while a node runs.
func (f *Folder) Count() (uint64, error) {
	data, err := f.read(countFile)
	if errors.Is(err, ErrMissing) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	count, err := strconv.ParseUint(strings.TrimSpace(string(data)), 10, 64)
	if err != nil {
		return 0, fmt.Errorf("read %s: want a number", countFile)
	}
	return count, nil
}

// SaveCount saves the highest boot number that the directory may know. It has its own file so that node.json rarely changes.
func (f *Folder) SaveCount(boot uint64) error {
	return f.write(countFile, append(strconv.AppendUint(nil, boot, 10), '\n'))
}
