//go:build !unix

package main

// reexecWithoutPreemption does nothing on systems without exec.
func quiet() error { return nil }
