package securemem

import (
	"fmt"
	"math"
	"os"
	"runtime/debug"
	"unsafe"

	"golang.org/x/sys/unix"
)

// mapSecret maps n bytes of memfd_secret(2) memory at p. If it succeeds, the kernel will not refuse
// any of the pages later.
func mapSecret(p unsafe.Pointer, n int) error {
	mem, err := mapSecretFile(p, n, unix.MAP_FIXED)
	if err != nil || !chargedOnTouch(mem) || memlockLimit() == math.MaxInt64 {
		return err
	}
	return touch(mem)
}

// mapSecretFile creates and maps a memfd_secret file of n bytes. It closes the descriptor immediately,
// because another process could take an open one with pidfd_getfd(2) and map it.
func mapSecretFile(p unsafe.Pointer, n, flags int) ([]byte, error) {
	fd, err := unix.MemfdSecret(unix.O_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("memfd_secret: %w", err)
	}
	defer func() { _ = unix.Close(fd) }()
	if err := unix.Ftruncate(fd, int64(n)); err != nil {
		return nil, fmt.Errorf("size memfd_secret: %w", err)
	}
	// memfd_secret supports only MAP_SHARED. MADV_DONTFORK keeps the mapping out of child processes.
	at, err := unix.MmapPtr(fd, 0, p, uintptr(n), unix.PROT_READ|unix.PROT_WRITE, flags|unix.MAP_SHARED)
	if err != nil {
		return nil, err
	}
	return unsafe.Slice((*byte)(at), n), nil
}

// chargedOnTouch reports whether the kernel counts fresh secret pages when they are
// touched, and not when they are mapped (DESIGN.md). A mapping that was counted is a locked
// one, and madvise(2) refuses MADV_DONTNEED for those.
func chargedOnTouch(fresh []byte) bool { return unix.Madvise(fresh, unix.MADV_DONTNEED) == nil }

// touch faults in every page of mem. If the kernel refused a page later, the process would die in
// the middle of a request.
func touch(mem []byte) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if recover() != nil {
			err = errSecretTaken
		}
	}()
	for at := 0; at < len(mem); at += os.Getpagesize() {
		mem[at] = 0
	}
	return nil
}

// secretLimit returns RLIMIT_MEMLOCK if this kernel applies it to memfd_secret pages even for a process with
// CAP_IPC_LOCK, and MaxInt64 otherwise.
func secretLimit() int64 {
	page, err := mapSecretFile(nil, os.Getpagesize(), 0)
	if err != nil {
		return math.MaxInt64 // the ordinary lock limit still applies
	}
	defer func() { _ = unix.MunmapPtr(unsafe.Pointer(unsafe.SliceData(page)), uintptr(len(page))) }()
	if !chargedOnTouch(page) {
		return math.MaxInt64
	}
	return memlockLimit()
}

// memlockLimit returns RLIMIT_MEMLOCK, MaxInt64 for none.
func memlockLimit() int64 {
	var limit unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_MEMLOCK, &limit) != nil {
		return 0
	}
	if limit.Cur >= maxLimit {
		return math.MaxInt64
	}
	return int64(limit.Cur)
}
