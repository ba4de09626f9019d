//go:build unix

package daemon

import (
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
)

// noPreemption is the GODEBUG setting that stops the Go runtime from preempting goroutines by signals.
const noPreemption = "asyncpreemptoff=1"

// Reexec executes this program again with noPreemption set, keeping the process id
// and open files. The runtime reads that setting only at its start. If it is set already, the
// function returns nil.
//
// To deliver a signal, the kernel writes all of a thread's registers onto the signal stack, and the
// runtime saves vector registers in a buffer. Parts of names and whole AES round keys can stay in
// both places long after their use.
//
// Without these signals, a loop that makes no calls delays the garbage collector until it ends.
// In a node such loops take microseconds.
func Reexec() error {
	settings, set := os.LookupEnv("GODEBUG")
	if strings.Contains(settings, noPreemption) {
		restoreName()
		return nil
	}
	if set && settings != "" {
		settings += ","
	}
	if err := os.Setenv("GODEBUG", settings+noPreemption); err != nil {
		return fmt.Errorf("start anew: %w", err)
	}
	return Restart()
}

// Restart replaces the process with a new run of this program. It keeps the process id, the arguments and the
// environment, and returns only with an error.
func Restart() (err error) {
	program := "/proc/self/exe" // names the running program even after an upgrade has replaced its file
	if runtime.GOOS != "linux" {
		program, err = os.Executable()
	}
	if err == nil {
		signal.Reset(syscall.SIGHUP) // keeps the effect of nohup: exec gives a caught signal its default action
		err = syscall.Exec(program, os.Args, os.Environ())
	}
	return fmt.Errorf("start anew: %w", err)
}

// restoreName gives the process the name under which it was started. After [Restart], Linux calls it "exe", and ps,
// pgrep and the journal would too.
func restoreName() {
	if runtime.GOOS == "linux" {
		_ = os.WriteFile("/proc/self/comm", []byte(filepath.Base(os.Args[0])), 0) // the node works under any name
	}
}
