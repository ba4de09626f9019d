//go:build !linux

package api

import (
	"errors"
	"net"
	"syscall"
)

func refuseNew(syscall.Conn) error { return errors.ErrUnsupported }

func anyWaiting(syscall.Conn) bool { return false }

func anyUnread(net.Conn) bool { return false }

func anyUnacknowledged(net.Conn) bool { return false }

func hungUp(net.Conn) bool { return false }
