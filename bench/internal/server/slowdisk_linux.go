package server

import (
	"fmt"
	"runtime"
	"sync"
	"time"
	"unsafe" //nolint:depguard // x/sys has no wrappers for seccomp and its ioctls

	"golang.org/x/sys/unix"
)

// notification and response are struct seccomp_notif and struct seccomp_notif_resp; see seccomp_unotify(2).
type (
	notification struct {
		id uint64
		_  [72]byte
	}
	response struct {
		id    uint64
		_     [12]byte
		flags uint32
	}
)

// Start calls start on a thread whose children have the slow disk.
func (d *SlowDisk) Start(start func() (*Server, error)) (s *Server, err error) {
	var thread sync.WaitGroup
	thread.Go(func() {
		runtime.LockOSThread() // never unlocked, so no other goroutine gets the thread with the filter
		var listener int
		if listener, err = interceptSyncs(); err != nil {
			return
		}
		go d.serve(listener) // ends with the last process that has the filter
		s, err = start()
	})
	thread.Wait()
	return s, err
}

// interceptSyncs makes the syncs of this thread and its children wait for an answer on the returned descriptor.
func interceptSyncs() (listener int, _ error) {
	const ifEqual = unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K
	rules := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the number of the call
		{Code: ifEqual, K: unix.SYS_FSYNC, Jt: 2},
		{Code: ifEqual, K: unix.SYS_FDATASYNC, Jt: 1},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_USER_NOTIF},
	}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return 0, fmt.Errorf("give up new privileges: %w", err)
	}
	program := unix.SockFprog{Len: uint16(len(rules)), Filter: &rules[0]}
	const flags = unix.SECCOMP_FILTER_FLAG_NEW_LISTENER | unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV
	fd, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		return 0, fmt.Errorf("intercept fsync, which needs Linux 5.19: %w", errno)
	}
	return int(fd), nil
}

// serve lets each intercepted call go on after the delay.
func (d *SlowDisk) serve(listener int) {
	var held sync.WaitGroup
	defer unix.Close(listener)
	defer held.Wait()
	for {
		events := []unix.PollFd{{Fd: int32(listener), Events: unix.POLLIN}}
		if _, err := unix.Poll(events, -1); err == unix.EINTR {
			continue
		}
		if events[0].Revents&unix.POLLIN == 0 {
			return
		}
		var call notification
		if !ioctl(listener, unix.SECCOMP_IOCTL_NOTIF_RECV, unsafe.Pointer(&call)) {
			continue // a signal has interrupted the caller
		}
		held.Go(func() {
			<-time.After(time.Duration(d.delay.Load()))
			answer := response{id: call.id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
			ioctl(listener, unix.SECCOMP_IOCTL_NOTIF_SEND, unsafe.Pointer(&answer)) // fails if the caller has died
		})
	}
}

func ioctl(fd int, request uintptr, argument unsafe.Pointer) (ok bool) {
	for {
		_, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), request, uintptr(argument))
		if errno != unix.EINTR {
			return errno == 0
		}
	}
}
