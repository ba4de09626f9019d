package cli

import (
	"os"
	"path/filepath"
)

// ShareFile returns the file that holds the share at path. If path is a symbolic link, that is its target, which may be
// on another disk to keep the share away from the data.
func ShareFile(path string) string {
	if _, err := os.Readlink(path); err != nil {
		return path
	}
	target, err := filepath.EvalSymlinks(path)
	if err != nil {
		return path
	}
	return target
}

// NewShareFile returns the path at which `keys rekey --replace` keeps the new share until it replaces the one at path.
// That is beside the share, unless release 0.12.0 has left the file beside a link.
func NewShareFile(path string) string {
	const suffix = ".new"
	if _, err := os.Stat(path + suffix); err == nil {
		return path + suffix
	}
	return ShareFile(path) + suffix
}

// OldShareFile returns the path at which `keys rekey --replace` keeps the share with that fingerprint, which was
// at path.
func OldShareFile(path, fingerprint string) string {
	return ShareFile(path) + ".old-" + fingerprint
}

// SharesInForce says which shares a restored or recovered cluster has.
func SharesInForce(fingerprint string) string {
	return "The cluster goes on with the shares " + Printable(fingerprint) +
		". If a later rekey had replaced them, they are back: replace them again."
}
