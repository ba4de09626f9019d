package server

import (
	"os"
	"os/signal"
	"syscall"
)

// CatchIgnoredSignals keeps child processes from inheriting an ignored SIGHUP or SIGINT, as under nohup or after a shell's &.
// Those signals still have no effect on this process. Go catches SIGQUIT, SIGTERM and SIGPIPE in any case.
//
// Call it before the first test. After signal.Notify and signal.Stop, the signal is ignored again, but signal.Ignored reports false.
func CatchIgnoredSignals() {
	for _, s := range []os.Signal{syscall.SIGHUP, syscall.SIGINT} {
		if signal.Ignored(s) {
			signal.Notify(make(chan os.Signal, 1), s)
		}
	}
}
