package upcmd

import "golang.org/x/sys/unix"

// lifetimeOf judges the file system that path is on.
func lifetimeOf(path string) lifetime {
	var stat unix.Statfs_t
	if unix.Statfs(path, &stat) != nil {
		return lasting // writing there reports the fault
	}
	switch uint32(stat.Type) {
	case unix.TMPFS_MAGIC, unix.RAMFS_MAGIC:
		return untilReboot
	case unix.OVERLAYFS_SUPER_MAGIC:
		return untilNewContainer
	}
	return lasting
}
