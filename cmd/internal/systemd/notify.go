// Package systemd implements the two protocols that a service needs: sd_notify(3) in [Notify], and the
// journal's priorities in [Journal]. [Unit] tells what the node's unit forbids. The package sees no secret, and is safe for concurrent use.
package systemd

import (
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"strings"
	"time"
)

// Listens reports whether a supervisor has asked for notifications.
func Listens() bool { return os.Getenv("NOTIFY_SOCKET") != "" }

// Notify sends assignments such as "READY=1" in one message, if a supervisor listens.
func Notify(assignments ...string) error {
	if !Listens() {
		return nil
	}
	// Like systemd, package net takes a leading @ for an abstract socket.
	c, err := net.Dial("unixgram", os.Getenv("NOTIFY_SOCKET"))
	if err != nil {
		return err
	}
	defer c.Close() // a datagram is sent whole or not at all
	// A supervisor that does not read must not hold up the service.
	if err := c.SetWriteDeadline(time.Now().Add(5 * time.Second)); err != nil {
		return err
	}
	_, err = io.WriteString(c, strings.Join(assignments, "\n"))
	return err
}

// maxStatus keeps a message below the 4096 bytes beyond which systemd drops it.
const maxStatus = 2000

// Status returns the assignment that puts text into `systemctl status`.
func Status(text string) string {
	text = strings.ReplaceAll(text, "\n", " ")
	return "STATUS=" + strings.ToValidUTF8(text[:min(len(text), maxStatus)], "")
}

// Reloading returns the assignments that begin a reload. "READY=1" ends it.
func Reloading() []string {
	return []string{"RELOADING=1", fmt.Sprint("MONOTONIC_USEC=", monotonicMicros())}
}

// Watchdog returns how long the supervisor waits for a "WATCHDOG=1", or 0 if it wants none.
func Watchdog() time.Duration {
	if pid := os.Getenv("WATCHDOG_PID"); pid != "" && pid != strconv.Itoa(os.Getpid()) {
		return 0
	}
	micros, err := strconv.ParseUint(os.Getenv("WATCHDOG_USEC"), 10, 50)
	if err != nil {
		return 0
	}
	return time.Duration(micros) * time.Microsecond
}
