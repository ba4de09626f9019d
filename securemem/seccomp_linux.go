package securemem

import (
	"errors"
	"fmt"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"
)

// allowSecretmem says how to let memfd_secret through a filter.
const allowSecretmem = "add SystemCallFilter=memfd_secret to the systemd unit, " +
	"or memfd_secret to the container's seccomp profile"

// probeSecretmem reports whether this process can use memfd_secret(2). seccompErr says why not, if a seccomp filter
// may be the reason.
func probeSecretmem() (have bool, seccompErr error) {
	mode, err := unix.PrctlRetInt(unix.PR_GET_SECCOMP, 0, 0, 0, 0)
	unfiltered := err == nil && mode == 0
	kernelLacksSeccomp := err == unix.EINVAL
	if unfiltered || kernelLacksSeccomp {
		return trySecretmem() == nil, nil
	}
	survived, err := childSurvivesSecretmem()
	if err != nil {
		return false, fmt.Errorf("a seccomp filter may forbid memfd_secret, and no child process could try it: %w", err)
	}
	if survived {
		switch trySecretmem() {
		case nil:
			return true, nil
		case unix.ENOSYS:
			return false, errors.New("the kernel lacks memfd_secret, or a seccomp filter hides it: " +
				"boot Linux 5.14 to 6.4 with secretmem.enable=1, or " + allowSecretmem)
		}
	}
	return false, errors.New("a seccomp filter forbids memfd_secret: " + allowSecretmem)
}

// trySecretmem calls memfd_secret(2), which needs Linux 5.14 or later without secretmem.enable=0.
func trySecretmem() error {
	fd, err := unix.MemfdSecret(unix.O_CLOEXEC)
	if err == nil {
		_ = unix.Close(fd)
	}
	return err
}

// childSurvivesSecretmem calls memfd_secret in a child process and reports whether the child survived.
// A seccomp filter may kill the caller.
func childSurvivesSecretmem() (bool, error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var all, before unix.Sigset_t // Go's signal handlers must not run in the child
	for i := range all.Val {
		all.Val[i] = ^all.Val[i]
	}
	if err := unix.PthreadSigmask(unix.SIG_SETMASK, &all, &before); err != nil {
		return false, err
	}
	pid, errno := forkAndTry()
	_ = unix.PthreadSigmask(unix.SIG_SETMASK, &before, nil) // cannot fail: the same call has just succeeded
	if errno != 0 {
		return false, errno
	}
	for {
		var status unix.WaitStatus
		if _, err := unix.Wait4(int(pid), &status, unix.WALL, nil); err != unix.EINTR {
			return status.Exited(), err
		}
	}
}

// forkAndTry forks a child that calls memfd_secret and exits. The child has one thread and no usable
// Go runtime, so it makes only raw system calls and must not grow its stack. CLONE_FILES keeps it from
// holding a second reference to a locked file or a listener.
//
//go:nosplit
//go:norace
//go:noinline
func forkAndTry() (pid uintptr, errno syscall.Errno) {
	pid, _, errno = syscall.RawSyscall6(unix.SYS_CLONE, unix.CLONE_FILES, 0, 0, 0, 0, 0)
	if pid != 0 || errno != 0 {
		return pid, errno
	}
	_, _, _ = syscall.RawSyscall6(unix.SYS_PRCTL, unix.PR_SET_DUMPABLE, 0, 0, 0, 0, 0) // SIGSYS would dump core
	if fd, _, errno := syscall.RawSyscall6(unix.SYS_MEMFD_SECRET, unix.O_CLOEXEC, 0, 0, 0, 0, 0); errno == 0 {
		_, _, _ = syscall.RawSyscall6(unix.SYS_CLOSE, fd, 0, 0, 0, 0, 0)
	}
	for {
		_, _, _ = syscall.RawSyscall6(unix.SYS_EXIT_GROUP, 0, 0, 0, 0, 0, 0)
	}
}
