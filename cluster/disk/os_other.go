//go:build !linux

package disk

import (
	"errors"
	"io"
	"math"
	"os"
)

// Allocate implements File.
func (f osFile) Allocate(size int64) error { return f.extend(size) }

// Lock implements FS. It always fails, since nodes run only on Linux.
func (osFS) Lock(name string) (io.Closer, error) {
	return nil, &os.PathError{Op: "lock", Path: name, Err: errors.ErrUnsupported}
}

// Free implements FS. It reports unlimited space.
func (osFS) Free(string) (uint64, error) { return math.MaxUint64, nil }
