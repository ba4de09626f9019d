//go:build !unix

package main

// reexecWithoutPreemption does nothing on systems without exec.
func reexecWithoutPreemption() error { return nil }
