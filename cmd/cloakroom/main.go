// Command cloakroom is the one binary of Cloakroom. It runs nodes, operates clusters,
// and deposits, resolves, erases and imports subjects.
//
// main calls app.run, which builds the tree of commands in root.go. A command checks its flags,
// gets a client from app.client (API port) or app.operator (operator port), and prints a table
// or JSON. app.report turns its error into a message, a hint and an exit code. The files of a
// command begin with its name, as node_run.go does.
//
// Values are read from files and standard input, never from the command line,
// where every user of the machine can see them.
package main

import (
	"context"
	"io"
	"os"
)

func main() {
	a := &app{streams: streams{os.Stdin, os.Stdout, os.Stderr}}
	os.Exit(a.run(a.untilSignal(), os.Args[1:]))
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
	if err != nil && !a.started {
		err = usage(err)
	}
	return a.report(err)
}
