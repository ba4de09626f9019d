package server

import (
	"errors"

	"golang.org/x/sys/unix"
)

// hasStopped reports whether all threads of a child have stopped, or it has ended.
func hasStopped(pid int) bool {
	var info unix.Siginfo
	err := unix.Waitid(unix.P_PID, pid, &info, unix.WSTOPPED|unix.WEXITED|unix.WNOHANG|unix.WNOWAIT, nil)
	return errors.Is(err, unix.ECHILD) || info.Signo != 0
}
