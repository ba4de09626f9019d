package upcmd

import (
	"fmt"
	"path/filepath"
	"strings"
)

// lifetime says how long a file system keeps its files.
type lifetime int

const (
	untilReboot lifetime = iota
	untilNewContainer
	lasting
)

// checkDurable refuses a place that a reboot or a new container would lose while the node's folder dir survives.
func checkDurable(place, dir string) error {
	existing, _ := splitExisting(place)
	life := lifetimeOf(existing)
	switch {
	case life >= lifetimeOf(dir):
		return nil
	case life == untilReboot:
		return fmt.Errorf("%s is in memory, so a reboot would lose it: name a place on a disk", place)
	}
	return fmt.Errorf("%s is in a container's own layer, so a new container would lose it: name a place on a volume", place)
}

// splitExisting returns the longest start of an absolute path that exists, with its links resolved, and the rest.
func splitExisting(path string) (existing, rest string) {
	for {
		if resolved, err := filepath.EvalSymlinks(path); err == nil {
			return resolved, rest
		}
		parent := filepath.Dir(path)
		if parent == path {
			return path, rest
		}
		rest = filepath.Join(filepath.Base(path), rest)
		path = parent
	}
}

// isWithin reports whether path is dir or lies beneath it, also through a link or a second mount of dir. Both are
// absolute, and neither has to exist.
func isWithin(path, dir string) bool {
	path = filepath.Join(splitExisting(path))
	dir = filepath.Join(splitExisting(dir))
	for path != dir && !sameFile(path, dir) {
		parent := filepath.Dir(path)
		if parent == path {
			return false
		}
		path = parent
	}
	return true
}

// isBucket reports whether a place for backups is in S3.
func isBucket(place string) bool { return strings.HasPrefix(place, "s3://") }
