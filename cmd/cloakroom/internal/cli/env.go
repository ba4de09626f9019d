// Package cli gives a command its streams and signals, reads its input files, and parses the kinds of
// arguments that several commands share.
//
// Read files with [Env.Open] or [Env.ReadFile], and create them with [Env.CreateOut]. Ctrl-C
// interrupts those calls, and errors in reading omit the path, which may be a secret that was typed by
// mistake.
package cli

import (
	"io"
	"log/slog"
	"os"
	"sync/atomic"
)

// Env is the process as a command sees it. Set In, Out and Err before you use it. Its fields change
// when the flags are parsed, so a command must read them in RunE and not in its constructor.
type Env struct {
	In       io.Reader
	Out, Err io.Writer

	JSON         bool            // --json was given
	TokenOnStdin bool            // --token-file is "-", so nothing else may read standard input
	Interrupted  <-chan struct{} // closed by the first Ctrl-C
	KeepDumpable bool            // do not harden or re-execute the process; for tests, which share it

	Log     atomic.Pointer[slog.Logger] // the log of a running node; nil in other commands
	OnlyLog bool                        // a program reads standard error, so the final error is written as a log line

	signals    chan os.Signal // the signals that end the command; nil in tests
	shortLived atomic.Bool    // the command is not a server
}
