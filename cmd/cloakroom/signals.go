package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// stopTimeout is how long a command other than a server may take to stop after a signal.
// It covers a request in flight, and ends a command whose output is blocked.
const stopTimeout = time.Minute

// untilSignal returns a context that ends with the first SIGINT or SIGTERM. The second
// ends the process immediately.
func (a *app) untilSignal() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	a.signals = make(chan os.Signal, 2)
	signal.Notify(a.signals, os.Interrupt, syscall.SIGTERM)
	die := func(cause os.Signal) {
		signal.Stop(a.signals)
		// Resend the signal, so that the parent sees it as the cause. Windows cannot send signals.
		if self, err := os.FindProcess(os.Getpid()); err != nil || self.Signal(cause) != nil {
			os.Exit(exitFailed)
		}
	}
	go func() { // ends with the process
		first := <-a.signals
		if cancel(); a.shortLived.Load() {
			time.AfterFunc(stopTimeout, func() { die(first) })
		}
		second := <-a.signals
		if log := a.log.Load(); log != nil {
			time.AfterFunc(10*time.Second, func() { die(second) }) // standard error may be blocked
			log.Warn("a second signal ends the node immediately", "signal", second.String())
		}
		die(second)
	}()
	return ctx
}

// stopOnHangup makes SIGHUP and SIGQUIT act like SIGINT, so that a command cleans up and
// says what it has done. It respects nohup.
func (a *app) stopOnHangup() {
	a.shortLived.Store(true)
	for _, s := range []os.Signal{syscall.SIGHUP, syscall.SIGQUIT} {
		if a.signals != nil && !signal.Ignored(s) {
			signal.Notify(a.signals, s)
		}
	}
}

// surviveBrokenPipes makes writes fail with EPIPE when their reader has gone. By default Go would end
// the process with SIGPIPE, which systemd treats as a clean exit of a node. A command that changes
// data must also survive to report its changes.
func surviveBrokenPipes() { signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) }
