// Package prefetch asks the processor to bring memory into its cache, without waiting for it.
//
// A load that misses the cache holds up the instructions behind it, and a prefetch does not.
// So code that knows many addresses early prefetches them all and reads them afterwards. For
// 100 look-ups in a shard's index, that took 19.5 µs where early loads took 34.
//
// A prefetch is only a hint. It changes no memory, puts no content into a register and never
// faults. Other processors than amd64 and arm64 do nothing, and so does the build tag purego.
package prefetch

import "unsafe"

// Line prefetches the cache line that holds the first byte of *p. The pointer may be nil.
func Line[T any](p *T) { line(unsafe.Pointer(p)) }

// Bytes prefetches every cache line of b. It is meant for a few lines, since the processor
// follows a longer run by itself.
func Bytes(b []byte) { lines(unsafe.Pointer(unsafe.SliceData(b)), len(b)) }
