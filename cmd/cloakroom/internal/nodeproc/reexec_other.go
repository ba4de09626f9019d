//go:build !unix

package nodeproc

// Reexec does nothing on systems without exec.
func Reexec() error { return nil }
