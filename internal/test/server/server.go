// Package server builds the program, and runs servers as child processes, for the benchmark and tests.
// It pauses and stops them by their own process id.
//
// A [Server] is safe for concurrent use, except for Stop.
package server

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"time"
)

// Config says what to run.
type Config struct {
	Name    string
	Command []string            // program and arguments
	Env     []string            // added to the environment
	User    *syscall.Credential // nil: the user of this process
	Addr    string              // host:port where it will listen
	// Files are inherited as descriptors 3, 4, …
	Files []*os.File
	// ReadyTimeout bounds the start; default 30 s.
	ReadyTimeout time.Duration
	// Until, if set, makes Start return as soon as the process prints this text on either output.
	// Call AwaitReady to wait for "ready" afterwards.
	Until string
}

// Server is a running child process.
type Server struct {
	cfg   Config
	cmd   *exec.Cmd
	ready chan struct{} // closed when the process has printed "ready"
	log   tail
	done  chan struct{} // closed when the process has ended
}

// Start runs the command and waits until it prints a line with the word
// "ready", which Cloakroom and Redis both do.
func Start(ctx context.Context, cfg Config) (*Server, error) {
	if len(cfg.Command) == 0 || cfg.Name == "" {
		return nil, errors.New("start server: no command or no name")
	}
	if cfg.ReadyTimeout == 0 {
		cfg.ReadyTimeout = 30 * time.Second
	}
	s := &Server{cfg: cfg, ready: make(chan struct{}), done: make(chan struct{})}
	said := s.ready
	if cfg.Until != "" {
		said = s.log.await(cfg.Until)
	}
	s.cmd = exec.Command(cfg.Command[0], cfg.Command[1:]...)
	s.cmd.Env = append(os.Environ(), cfg.Env...)
	s.cmd.ExtraFiles = cfg.Files
	s.cmd.Stderr = &s.log
	s.cmd.SysProcAttr = dieWithParent()
	s.cmd.SysProcAttr.Credential = cfg.User
	stdout, err := s.cmd.StdoutPipe()
	if err != nil {
		return nil, fmt.Errorf("start %s: %w", cfg.Name, err)
	}
	if err := s.cmd.Start(); err != nil {
		return nil, fmt.Errorf("start %s: %w", cfg.Name, err)
	}
	go s.watch(stdout) // ends with the process
	if err := s.await(ctx, said); err != nil {
		s.Stop()
		return nil, fmt.Errorf("start %s: %w: %s", cfg.Name, err, s.log.String())
	}
	return s, nil
}

// AwaitReady waits until the process has said that it is ready.
func (s *Server) AwaitReady(ctx context.Context) error {
	if err := s.await(ctx, s.ready); err != nil {
		return fmt.Errorf("%s: %w: %s", s.cfg.Name, err, s.log.String())
	}
	return nil
}

func (s *Server) await(ctx context.Context, said <-chan struct{}) error {
	select {
	case <-said:
		return nil
	case <-s.done:
		select {
		case <-said:
			return nil
		default:
			return errors.New("it ended before it was ready")
		}
	case <-time.After(s.cfg.ReadyTimeout):
		return fmt.Errorf("not ready after %v", s.cfg.ReadyTimeout)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// watch reads the standard output of the process until it exits.
func (s *Server) watch(stdout io.Reader) {
	lines := bufio.NewReader(stdout)
	for said := false; ; {
		line, err := lines.ReadString('\n')
		if !said && strings.Contains(strings.ToLower(line), "ready") {
			said = true
			close(s.ready)
		}
		s.log.Write([]byte(line))
		if err != nil {
			break
		}
	}
	s.cmd.Wait()
	close(s.done)
}

// Name returns [Config.Name].
func (s *Server) Name() string { return s.cfg.Name }

// Addr returns [Config.Addr].
func (s *Server) Addr() string { return s.cfg.Addr }

// PID returns the process id.
func (s *Server) PID() int { return s.cmd.Process.Pid }

// Log returns the end of the output of the process.
func (s *Server) Log() string { return s.log.String() }

// Pause stops the process from running, so that an idle server takes nothing
// from the one that is measured.
func (s *Server) Pause() error { return s.cmd.Process.Signal(syscall.SIGSTOP) }

// Resume lets a paused process run again.
func (s *Server) Resume() error { return s.cmd.Process.Signal(syscall.SIGCONT) }

// stopTime is how long a process may take to end by itself.
const stopTime = 10 * time.Second

// Stop ends the process and waits until it is gone.
func (s *Server) Stop() {
	s.cmd.Process.Signal(syscall.SIGCONT)
	s.cmd.Process.Signal(syscall.SIGTERM)
	select {
	case <-s.done:
	case <-time.After(stopTime):
		s.Kill()
	}
}

// Kill ends the process immediately, as a power cut does, and waits until it is
// gone.
func (s *Server) Kill() {
	s.cmd.Process.Kill()
	<-s.done
}

// tail keeps the last bytes of a log.
type tail struct {
	mu   sync.Mutex
	buf  []byte
	want string        // the text to wait for; "" once it was seen
	seen chan struct{} // closed when want was written
}

// await returns a channel that is closed when text is written. Call it before the first Write.
func (t *tail) await(text string) chan struct{} {
	t.want, t.seen = text, make(chan struct{})
	return t.seen
}

const tailBytes = 4 << 10

func (t *tail) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.buf = append(t.buf, p...)
	if t.want != "" && bytes.Contains(t.buf, []byte(t.want)) {
		t.want = ""
		close(t.seen)
	}
	if cut := len(t.buf) - tailBytes; cut > 0 {
		t.buf = append(t.buf[:0], t.buf[cut:]...)
	}
	return len(p), nil
}

func (t *tail) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return string(bytes.TrimSpace(t.buf))
}
