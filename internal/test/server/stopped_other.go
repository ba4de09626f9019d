//go:build !linux

package server

// hasStopped cannot tell on this system.
func hasStopped(int) bool { return true }
