package gatewaycmd

import (
	"errors"

	"golang.org/x/sys/unix"
)

// disableDumps forbids core dumps of this process, and keeps other processes of its user out of its memory.
func disableDumps() error {
	return errors.Join(unix.Setrlimit(unix.RLIMIT_CORE, &unix.Rlimit{}), unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0))
}
