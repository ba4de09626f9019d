package server

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"cloakroom/internal/wait"
)

// Child is a program that runs in the background. On Linux it does not outlive this process.
type Child struct {
	*exec.Cmd
	Out   Buffer        // standard output and standard error, except one that the command sends elsewhere
	Ended chan struct{} // closed when it has ended
	err   error         // valid once Ended is closed
}

// Launch starts a command from the caller's thread.
func Launch(cmd *exec.Cmd) (*Child, error) {
	c := &Child{Cmd: cmd, Ended: make(chan struct{})}
	cmd.Stdout = cmp.Or[io.Writer](cmd.Stdout, &c.Out)
	cmd.Stderr = cmp.Or[io.Writer](cmd.Stderr, &c.Out)
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	release, err := dieWithParent(cmd)
	go func() { // ends with the process
		c.err = cmd.Wait()
		release()
		close(c.Ended)
	}()
	if err != nil {
		c.Kill()
		return nil, err
	}
	return c, nil
}

// Background starts a command, and kills it when the test ends.
func Background(t testing.TB, cmd *exec.Cmd) *Child {
	t.Helper()
	c, err := Launch(cmd)
	Must(t, err)
	t.Cleanup(c.Kill)
	return c
}

// PID returns the process id.
func (c *Child) PID() int { return c.Process.Pid }

// Log returns the text of Out.
func (c *Child) Log() string { return c.Out.String() }

// Printed reports whether Out contains text.
func (c *Child) Printed(text string) bool { return strings.Contains(c.Log(), text) }

// Signal sends a signal. It fails if the process has ended.
func (c *Child) Signal(s os.Signal) error { return c.Process.Signal(s) }

// Pause sends SIGSTOP. The threads run on until the kernel has scheduled one of them, so it waits for that.
func (c *Child) Pause() error {
	if err := c.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	if !wait.Until(context.Background(), time.Minute, func() bool { return hasStopped(c.PID()) }) {
		return errors.New("it does not stop")
	}
	return nil
}

// Resume sends SIGCONT.
func (c *Child) Resume() error { return c.Signal(syscall.SIGCONT) }

// Wait is [exec.Cmd.Wait], but may be called more than once.
func (c *Child) Wait() error {
	<-c.Ended
	return c.err
}

// End sends a signal, and returns the result of Wait.
func (c *Child) End(s os.Signal) error {
	_ = c.Signal(s) // it may have ended
	return c.Wait()
}

// Kill ends the process immediately, and waits until it is gone.
func (c *Child) Kill() { _ = c.End(syscall.SIGKILL) }

// Stop sends SIGTERM and waits. It returns an error if the process fails or outlasts the timeout.
func (c *Child) Stop(timeout time.Duration) error {
	_ = c.Signal(syscall.SIGTERM) // it may have ended
	select {
	case <-c.Ended:
		return c.err
	case <-time.After(timeout):
		return errors.New("it does not end")
	}
}

// HasEnded reports whether the process has ended.
func (c *Child) HasEnded() bool {
	select {
	case <-c.Ended:
		return true
	default:
		return false
	}
}

// AwaitEnd waits until the process has ended by itself, and returns its exit code.
func (c *Child) AwaitEnd(t testing.TB, timeout time.Duration) int {
	t.Helper()
	select {
	case <-c.Ended:
	case <-time.After(timeout):
		t.Fatalf("after %v it still runs:\n%s", timeout, c.Log())
	}
	return c.ProcessState.ExitCode()
}

// AwaitLine waits until the process has printed a text. It works in a test's cleanup too.
func (c *Child) AwaitLine(t testing.TB, text string, timeout time.Duration) {
	t.Helper()
	if !wait.Until(context.Background(), timeout, func() bool { return c.Printed(text) || c.HasEnded() }) {
		t.Fatalf("after %v it has not printed %q:\n%s", timeout, text, c.Log())
	}
	if !c.Printed(text) {
		t.Fatalf("it ended with %v and did not print %q:\n%s", c.ProcessState, text, c.Log())
	}
}

// Buffer is a buffer that is safe for concurrent use.
type Buffer struct {
	mu   sync.Mutex
	text strings.Builder
}

// Write implements io.Writer.
func (b *Buffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

// String returns all that was written.
func (b *Buffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}
