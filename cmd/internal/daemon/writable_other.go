//go:build !unix

package daemon

// writable returns nil, because this system has no way to check without writing.
func writable(string) error { return nil }
