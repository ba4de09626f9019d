//go:build !unix

package daemon

import "errors"

// Reexec does nothing on systems without exec.
func Reexec() error { return nil }

// Restart fails on systems without exec.
func Restart() error { return errors.ErrUnsupported }
