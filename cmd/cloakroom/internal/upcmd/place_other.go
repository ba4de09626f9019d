//go:build !linux

package upcmd

// lifetimeOf is never called, because up runs only on Linux.
func lifetimeOf(string) lifetime { return lasting }
