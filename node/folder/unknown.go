package folder

import (
	"path"
	"path/filepath"
	"slices"
	"strings"

	"cloakroom/cluster/disk"
	"cloakroom/cluster/wal"
)

// ownPath reports whether a node writes a file or folder at that path within its folder.
func ownPath(name string) bool {
	parts := strings.Split(name, "/")
	if len(parts) > 1 && parts[0] == shardsDir && parts[1] == wal.AsideFolder {
		parts = slices.Delete(parts, 1, 2) // it is laid out like its parent
	}
	switch len(parts) {
	case 1:
		own := []string{nodeFile, keyFile, certificateFile, apiFile, keyringFile, foundingFile, membersFile, removedFile, sealFile, countFile, historyFile, formerFile, stoppedFile, upgradeFile, lockFile, directoryDir, shardsDir, restoreDir, newKeysDir}
		return slices.Contains(own, strings.TrimSuffix(parts[0], disk.TempSuffix))
	case 2:
		return parts[0] == restoreDir || strings.HasPrefix(parts[0], newKeysDir) || wal.IsFolderName(parts[1])
	}
	return len(parts) == 3 && wal.IsFileName(parts[2])
}

// UnknownFiles returns the files and folders among the logs that are not the node's, relative to the folder.
// It leaves out the top of the folder, where people keep the configuration or the audit log.
func (f *Folder) UnknownFiles() []string {
	return append(f.unknownIn(directoryDir), f.unknownIn(shardsDir)...)
}

func (f *Folder) unknownIn(dir string) (unknown []string) {
	entries, _ := f.fs.ReadDir(filepath.Join(f.dir, dir)) // opening the logs reports errors
	for _, entry := range entries {
		switch name := path.Join(dir, entry.Name()); {
		case entry.Name() == lostAndFound:
		case !ownPath(name):
			unknown = append(unknown, name)
		case entry.IsDir():
			unknown = append(unknown, f.unknownIn(name)...)
		}
	}
	return unknown
}
