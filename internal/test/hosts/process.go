//go:build linux

package hosts

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// Process is a program that runs until it is stopped.
type Process struct {
	cmd  *exec.Cmd
	done chan struct{} // closed when it has ended
	err  error         // the result of Wait; valid once done is closed

	mu  sync.Mutex
	out bytes.Buffer // standard output and standard error
}

// Write collects the output of the process.
func (p *Process) Write(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.out.Write(b)
}

// Log returns the output so far.
func (p *Process) Log() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.out.String()
}

// printed reports whether the output contains text.
func (p *Process) printed(text string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return bytes.Contains(p.out.Bytes(), []byte(text))
}

// start runs a command, and kills it when the test ends.
func start(t testing.TB, cmd *exec.Cmd) *Process {
	t.Helper()
	p := &Process{cmd: cmd, done: make(chan struct{})}
	cmd.Stdout, cmd.Stderr = p, p
	cmd.SysProcAttr = cmp.Or(cmd.SysProcAttr, new(syscall.SysProcAttr))
	cmd.SysProcAttr.Pdeathsig = syscall.SIGKILL
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() { // ends with the process, which Kill ends
		p.err = cmd.Wait()
		close(p.done)
	}()
	t.Cleanup(p.Kill)
	return p
}

// Kill ends the process immediately (SIGKILL), and waits until it has.
func (p *Process) Kill() {
	p.signal(syscall.SIGKILL)
	<-p.done
}

// Pause and Resume are SIGSTOP and SIGCONT.
func (p *Process) Pause()  { p.signal(syscall.SIGSTOP) }
func (p *Process) Resume() { p.signal(syscall.SIGCONT) }

// Terminate sends SIGTERM, which makes a node shut down cleanly.
func (p *Process) Terminate() { p.signal(syscall.SIGTERM) }

// Hangup sends SIGHUP.
func (p *Process) Hangup() { p.signal(syscall.SIGHUP) }

func (p *Process) signal(s syscall.Signal) {
	select {
	case <-p.done: // its pid may have been reused
	default:
		p.cmd.Process.Signal(s) // fails only if it has exited meanwhile
	}
}

// errStillRunning means that a process did not exit in time.
var errStillRunning = errors.New("it does not end")

// Stop sends SIGTERM and waits for the process to exit. It returns an error if the process
// fails or outlasts the timeout.
func (p *Process) Stop(timeout time.Duration) error {
	p.Terminate()
	select {
	case <-p.done:
		return p.err
	case <-time.After(timeout):
		return errStillRunning
	}
}

// Ended reports whether the process has exited, and with which code.
func (p *Process) Ended() (code int, ended bool) {
	select {
	case <-p.done:
		return p.cmd.ProcessState.ExitCode(), true
	default:
		return 0, false
	}
}

// AwaitEnd waits until the process has ended by itself and returns its code.
func (p *Process) AwaitEnd(t testing.TB, timeout time.Duration) int {
	t.Helper()
	select {
	case <-p.done:
		return p.cmd.ProcessState.ExitCode()
	case <-time.After(timeout):
		t.Fatalf("after %v it still runs:\n%s", timeout, p.Log())
		return 0
	}
}

// AwaitLine waits until the process has printed a text.
func (p *Process) AwaitLine(t testing.TB, text string, timeout time.Duration) {
	t.Helper()
	Await(t, timeout, func() error {
		if strings.Contains(p.Log(), text) {
			return nil
		}
		if code, ended := p.Ended(); ended {
			t.Fatalf("it ended with %d and did not print %q:\n%s", code, text, p.Log())
		}
		return fmt.Errorf("it has not printed %q:\n%s", text, p.Log())
	})
}

// Await waits until met returns nil, and returns how long that took. It fails the test after the
// timeout. It polls less and less often, because polling slows the nodes down.
func Await(t testing.TB, timeout time.Duration, met func() error) time.Duration {
	t.Helper()
	begun := time.Now()
	pause := 20 * time.Millisecond
	limit, tick := time.NewTimer(timeout), time.NewTicker(pause)
	defer limit.Stop()
	defer tick.Stop()
	for {
		err := met()
		if err == nil {
			return time.Since(begun)
		}
		select {
		case <-tick.C:
			pause = min(pause*5/4, 200*time.Millisecond)
			tick.Reset(pause)
		case <-limit.C:
			t.Fatalf("after %v: %v", timeout, err)
		}
	}
}

// run runs a command to its end and returns its output and exit code.
func run(ctx context.Context, cmd *exec.Cmd) (stdout, stderr string, code int) {
	var out, errOut bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errOut
	err := cmd.Run()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		return "", err.Error(), -1
	}
	return out.String(), errOut.String(), cmd.ProcessState.ExitCode()
}
