//go:build !linux

package daemon

import "errors"

func disableDumps() error { return errors.ErrUnsupported }
