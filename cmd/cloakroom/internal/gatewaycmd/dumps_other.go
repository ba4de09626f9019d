//go:build !linux

package gatewaycmd

import "errors"

func disableDumps() error { return errors.ErrUnsupported }
