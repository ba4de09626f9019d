package upcmd

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"cloakroom/client"
	"cloakroom/internal/charset"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/wholefile"
	"cloakroom/securemem/recovery"
)

// fingerprintSuffix follows the path of a share in the name of the file that has its cluster's fingerprint.
const fingerprintSuffix = ".fingerprint"

// isFilePath reports whether path names a file that outlasts this process, or could. A pipe or a descriptor does not.
func isFilePath(path string) bool {
	isDescriptor := path == "/dev/stdin" || strings.HasPrefix(path, "/dev/fd/") || strings.HasPrefix(path, "/proc/self/fd/")
	return path != "" && !isDescriptor && !cli.IsPipe(path)
}

// checkNewShare refuses path, which is absolute, as the place for the share of a new cluster.
func (s *settings) checkNewShare(path string) error {
	if !isFilePath(path) {
		return cli.Usagef("--share-file: want the path of a new file, such as %s", exampleShare)
	}
	if isWithin(path, s.folder.dir) {
		return cli.Usagef("--share-file: a copy of the node's folder would show everybody, and the share would be lost with it: name a path outside %s", s.folder.dir)
	}
	if _, err := os.Lstat(path); err == nil {
		return cli.WithHint(shareExistsError(path), fmt.Sprintf("If %s had a node, mount its disk, or restore its backups with --restore.", s.folder.dir))
	}
	if err := checkDurable(filepath.Dir(path), s.folder.dir); err != nil {
		return cli.Usagef("--share-file: %w", err)
	}
	trial, err := wholefile.Create(path)
	if errors.Is(err, fs.ErrNotExist) {
		return cli.Usagef("--share-file: there is no folder %s: mount its disk, or make it", filepath.Dir(path))
	}
	if err != nil {
		return cli.Usagef("--share-file: %w: name a folder in which this user can write", err)
	}
	trial.Discard()
	return nil
}

func shareExistsError(path string) error {
	return cli.Usagef("--share-file: %s exists, and may be the share of another cluster: name a new file for a new cluster", path)
}

// sharePath returns where the node's share is, or was last. It returns "" if the node knows no such place.
func (s *settings) sharePath(flag string) string {
	switch {
	case exists(flag), cli.IsPipe(flag):
		return flag
	case exists(s.folder.Share()): // a unit may name the path before the share has moved there
		return s.folder.Share()
	}
	return cmp.Or(flag, s.ShareFile)
}

// shareInFolder returns the path of a share that lies in the node's folder, or "". inUse is the result of sharePath.
func (f *upFolder) shareInFolder(inUse string) string {
	for _, path := range []string{f.Share(), inUse} {
		if exists(path) && isWithin(path, f.dir) {
			return path
		}
	}
	return ""
}

// rememberShare saves the path of the share for later starts, and writes the cluster's fingerprint beside it. It writes only
// what has changed, so that a read-only secret which has both files causes no error.
func (s *settings) rememberShare(path, fingerprint string) error {
	if !isWithin(path, s.folder.dir) { // a copy of the folder must not depend on the original
		s.ShareFile = path
		_ = s.save() // a full disk must not stop the node
	}
	if known, _ := readFingerprint(path); known == fingerprint {
		return nil
	}
	return wholefile.Replace(path+fingerprintSuffix, 0o600, []byte(fingerprint+"\n"))
}

// readFingerprint returns the fingerprint beside a share.
func readFingerprint(share string) (string, error) {
	text, err := os.ReadFile(share + fingerprintSuffix)
	if err != nil {
		return "", err
	}
	fingerprint := strings.TrimSpace(string(charset.Decode(text)))
	if client.CheckFingerprint(fingerprint) != nil {
		return "", fmt.Errorf("%s holds no fingerprint", share+fingerprintSuffix)
	}
	return fingerprint, nil
}

// isShareOf reports whether the file at path has one of the shares with that fingerprint.
func isShareOf(path, shares string) bool {
	return shares != "" && sharesOf(path) == shares
}

// sharesOf returns the fingerprint of the set that the share in a file belongs to, or "".
func sharesOf(path string) string {
	if !isFilePath(path) {
		return ""
	}
	text, _ := os.ReadFile(path) // no text is no share
	defer clear(text)
	found, err := recovery.FingerprintOf(text)
	if err != nil {
		return ""
	}
	return found
}
