package osfile

import (
	"cmp"
	"os"
	"syscall"
	_ "unsafe" // for go:linkname
)

// Sync is [os.File.Sync], but gives the goroutine's processor to other goroutines before it waits. Otherwise
// the runtime takes up to 10 ms to notice, so two shards that sync can stop a node with two cores.
// An import there is 1.2 times as fast.
func Sync(f *os.File) error {
	raw, err := f.SyscallConn()
	if err != nil {
		return err
	}
	errno := syscall.EINTR
	for err == nil && errno == syscall.EINTR {
		err = raw.Control(func(fd uintptr) { errno = fsync(fd) })
	}
	if err != nil || errno != 0 {
		return &os.PathError{Op: "sync", Path: f.Name(), Err: cmp.Or(err, error(errno))}
	}
	return nil
}

// fsync is [syscall.Syscall] with the runtime's entry for calls that block. Go promises to keep both
// functions (go.dev/issue/67401). Nothing between them may grow the stack.
//
//go:nosplit
//go:norace
func fsync(fd uintptr) syscall.Errno {
	entersyscallblock()
	_, _, errno := syscall.RawSyscall6(syscall.SYS_FSYNC, fd, 0, 0, 0, 0, 0)
	exitsyscall()
	return errno
}

//go:linkname entersyscallblock runtime.entersyscallblock
func entersyscallblock()

//go:linkname exitsyscall runtime.exitsyscall
func exitsyscall()
