package folder

import (
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"cloakroom/internal/osfile"
)

// Exposure is a file that other users have access to, and the remedy.
type Exposure struct{ Text, Action string }

// Exposed lists the paths that other users can read or change, each with its remedy. It checks the node's
// folder dir, its TLS key, and the files in secrets. It skips paths that do not exist.
func Exposed(dir string, secrets []string) (list []Exposure) {
	groups := ownGroups(dir)
	for _, path := range append([]string{dir, filepath.Join(dir, keyFile)}, secrets...) {
		info, err := os.Stat(path)
		if err != nil || !info.IsDir() && (!info.Mode().IsRegular() || info.Size() == 0) {
			continue
		}
		if who := exposedTo(info, groups); who != "" && !projected(path) && !volume(path, info) {
			list = append(list, Exposure{
				Text:   fmt.Sprintf("other users have access to %s (mode %04o)", path, info.Mode().Perm()),
				Action: fmt.Sprintf("run `chmod %s-rwx %s`", who, path),
			})
		}
	}
	return list
}

// exposedTo returns the classes of users that must lose access, in chmod's letters: "g", "o", "go" or "".
func exposedTo(info fs.FileInfo, groups []int) (who string) {
	if info.Mode()&0o060 != 0 && !slices.Contains(groups, ownerOf(info).gid) {
		who = "g"
	}
	if info.Mode()&0o006 != 0 {
		who += "o"
	}
	return who
}

// ownGroups lists the groups through which the node itself may access files: those of this process,
// such as a pod's fsGroup; root's, which systemd's credentials have; and those of the folder's owner,
// for a check that root runs.
func ownGroups(dir string) []int {
	groups, _ := os.Getgroups()
	groups = append(groups, 0, os.Getegid())
	owner := ForeignOwner(dir)
	if owner == nil {
		return groups
	}
	if known, err := user.LookupId(strconv.Itoa(owner.uid)); err == nil {
		names, _ := known.GroupIds()
		for _, name := range names {
			gid, _ := strconv.Atoi(name)
			groups = append(groups, gid)
		}
	}
	return append(groups, owner.gid)
}

// projected reports whether path is in a Kubernetes secret volume, where links lead to a folder
// such as ..2026_01_02_03_04_05.678. Its files are 0644 by default, and only the pod sees them.
func projected(path string) bool {
	target, err := filepath.EvalSymlinks(path)
	return err == nil && strings.Contains(target, "/..2")
}

// volume reports whether path is a root-owned folder that a container platform has mounted. The node cannot
// change its mode, and the platform would change it back.
func volume(path string, info fs.FileInfo) bool {
	if !info.IsDir() || ownerOf(info).uid != 0 || os.Geteuid() == 0 {
		return false
	}
	above, err := os.Stat(filepath.Dir(path))
	return info.Mode()&fs.ModeSetgid != 0 || err == nil && osfile.InodeOf(above).Device != osfile.InodeOf(info).Device
}
