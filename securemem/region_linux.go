package securemem

import (
	"fmt"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	mapNoReserve = unix.MAP_NORESERVE
	mlockOnFault = 1 // MLOCK_ONFAULT, which x/sys does not name
)

// lockOnFault locks each page of mem when it is first touched, so that the unused part of the arena
// takes no RAM.
func lockOnFault(mem []byte) error {
	at := uintptr(unsafe.Pointer(unsafe.SliceData(mem)))
	if _, _, errno := unix.Syscall(unix.SYS_MLOCK2, at, uintptr(len(mem)), mlockOnFault); errno != 0 {
		return fmt.Errorf("mlock2: %w", errno)
	}
	return nil
}

// advise keeps mem out of core dumps and of forked children.
func advise(mem []byte, prot protection) error {
	if err := unix.Madvise(mem, unix.MADV_DONTDUMP); err != nil {
		return fmt.Errorf("madvise MADV_DONTDUMP: %w", err)
	}
	if err := unix.Madvise(mem, unix.MADV_DONTFORK); err != nil {
		return fmt.Errorf("madvise MADV_DONTFORK: %w", err)
	}
	if prot == hugePages || prot == lockedPages {
		// Large pages speed up random reads (DESIGN.md). A kernel without transparent huge pages
		// returns EINVAL, which is harmless.
		_ = unix.Madvise(mem, unix.MADV_HUGEPAGE)
	}
	return nil
}

// discard returns the pages of mem, which is wiped, to the kernel. If the kernel refuses, as it does for
// locked pages before Linux 5.18, the pages stay mapped and zero.
func discard(mem []byte, prot protection) {
	advice := unix.MADV_DONTNEED
	if prot == lockedPages {
		advice = unix.MADV_DONTNEED_LOCKED
	}
	_ = unix.Madvise(mem, advice)
}
