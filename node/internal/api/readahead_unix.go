//go:build unix

package api

import "syscall"

const canRawRead = true

// rawRead reads the available bytes from fd. again means that there are none yet.
func rawRead(fd uintptr, p []byte) (n int, again bool, err error) {
	for {
		n, err = syscall.Read(int(fd), p)
		if err != syscall.EINTR {
			return max(n, 0), err == syscall.EAGAIN, err
		}
	}
}
