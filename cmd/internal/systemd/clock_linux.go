package systemd

import "golang.org/x/sys/unix"

// monotonicMicros returns CLOCK_MONOTONIC, which only Type=notify-reload needs.
func monotonicMicros() int64 {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &now) // Linux always has this clock
	return now.Nano() / 1000
}
