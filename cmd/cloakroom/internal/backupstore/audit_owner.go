package backupstore

import (
	"os"
	"strings"

	"cloakroom/internal/osfile"
)

// giveToOwner gives a file that root has created in a local subfolder to the owner of the backups' folder. With the
// name "", it gives the subfolder itself. Otherwise one backup by root would keep that user's job from the saved logs.
// It ignores failures, because some file systems have no owners.
func (s *AuditLogs) giveToOwner(name string) {
	if _, local := s.store.(folder); !local || os.Geteuid() != 0 {
		return
	}
	root, err := os.OpenRoot(s.parent.folder + ".") // the owner's links must not lead out of the folder
	if err != nil {
		return
	}
	defer root.Close()
	info, err := root.Stat(".")
	if err != nil {
		return
	}
	owner := osfile.InodeOf(info)
	path := strings.TrimPrefix(s.folder, s.parent.folder) + name
	_ = root.Lchown(strings.TrimSuffix(path, "/"), owner.UID, owner.GID)
}
