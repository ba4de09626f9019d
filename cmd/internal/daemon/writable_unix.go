//go:build unix

package daemon

import "syscall"

// writable returns an error if this user may not create files in folder.
func writable(folder string) error {
	const write, search = 2, 1
	return syscall.Access(folder, write|search)
}
