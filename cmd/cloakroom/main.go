// Command cloakroom is the one binary of Cloakroom: it runs nodes, operates clusters,
// and deposits, resolves, erases and imports.
//
// Values are read from files and standard input, never from the command line,
// where every user of the machine can see them.
package main

import (
	"context"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"
)

func main() {
	a := &app{streams: streams{os.Stdin, os.Stdout, os.Stderr}}
	os.Exit(a.run(a.untilSignal(), os.Args[1:]))
}

// untilSignal returns a context that ends with the first SIGINT or SIGTERM. The second
// ends the process immediately.
func (a *app) untilSignal() context.Context {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	go func() { // ends with the process
		<-signals
		second := <-signals
		die := func() {
			stop()
			signal.Stop(signals)
			_ = syscall.Kill(os.Getpid(), second.(syscall.Signal)) // the parent sees the signal as the cause
		}
		if log := a.log.Load(); log != nil {
			time.AfterFunc(10*time.Second, die) // standard error may be blocked
			log.Warn("a second signal ends the node immediately", "signal", second.String())
		}
		die()
	}()
	return ctx
}

// streams are where a command reads and writes.
type streams struct {
	in       io.Reader
	out, err io.Writer
}

// run runs one command and returns the exit code.
func (a *app) run(ctx context.Context, args []string) int {
	a.interrupted = ctx.Done()
	root := a.root()
	root.SetArgs(args)
	root.SetIn(a.in)
	root.SetOut(a.out)
	root.SetErr(a.err)
	err := root.ExecuteContext(ctx)
	if err != nil && !a.begun {
		err = usage(err)
	}
	return a.report(err)
}
