//go:build !linux

package osfile

import "os"

// Sync is [os.File.Sync].
func Sync(f *os.File) error { return f.Sync() }
