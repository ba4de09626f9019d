//go:build !linux

package server

import "errors"

// Start fails, because only Linux can hold the system calls of a child.
func (*SlowDisk) Start(func() (*Server, error)) (*Server, error) { return nil, errors.ErrUnsupported }
