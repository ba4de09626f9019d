package securemem

import "slices"

// protection is the kind of pages that a region has.
type protection uint8

const (
	// plainPages are ordinary anonymous memory, kept out of core dumps.
	plainPages protection = iota
	// hugePages are plainPages for which the kernel is asked for 2 MiB pages.
	hugePages
	// lockedPages are hugePages that are locked into RAM when they are first touched.
	lockedPages
	// secretPages are memfd_secret(2) pages: locked, and outside the kernel's
	// direct map, so that not even root reads them from outside.
	secretPages
	// memguardPages are one memguard LockedBuffer.
	memguardPages
)

// locked reports whether such pages count against RLIMIT_MEMLOCK.
func (p protection) locked() bool { return p >= lockedPages }

// region is one mapping with a guard page before and after it.
//
//	PROT_NONE page | (alignment) | mem | (rest) | PROT_NONE page
type region struct {
	mem     span
	purpose string
	prot    protection
	wiped   bool         // the region's allocator wipes the memory, so close need not
	release func() error // unmaps the region, after mem is wiped
}

// wipeStep is how many bytes one clear wipes. The runtime cannot preempt a clear, so a long one would
// stall all goroutines at the next garbage collection.
const wipeStep = 256 << 10

// close wipes and unmaps the region. Any pointer into it faults from now on.
func (r *region) close() error {
	if !r.wiped {
		for part := range slices.Chunk(r.mem.bytes(), wipeStep) {
			clear(part)
		}
	}
	r.mem = span{}
	return r.release()
}
