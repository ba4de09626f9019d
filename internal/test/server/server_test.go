package server

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"
)

func shell(t *testing.T, script string, files ...*os.File) (*Server, error) {
	t.Helper()
	s, err := Start(t.Context(), Config{Name: "sh", Command: []string{"sh", "-c", script}, Files: files, ReadyTimeout: 10 * time.Second})
	if err == nil {
		t.Cleanup(s.Stop)
	}
	return s, err
}

func TestStartWaitsForReady(t *testing.T) {
	s, err := shell(t, "echo starting; echo Ready to serve; read x; exit 0")
	Must(t, err)
	if s.PID() == 0 {
		t.Error("the process has no id")
	}
}

func TestStartReturnsAnErrorWithTheOutputOfAFailedProcess(t *testing.T) {
	_, err := shell(t, "echo no such flag >&2; exit 2")
	if err == nil || !strings.Contains(err.Error(), "no such flag") {
		t.Errorf("got %v, want what the process said", err)
	}
	if _, err := Start(t.Context(), Config{Name: "x", Command: []string{"/no/such/program"}}); err == nil {
		t.Error("started a program that does not exist")
	}
	if _, err := Start(t.Context(), Config{}); err == nil {
		t.Error("started nothing")
	}
	if _, err := Start(t.Context(), Config{Name: "slow", Command: []string{"sh", "-c", "read x"}, Files: nil, ReadyTimeout: time.Millisecond}); err == nil {
		t.Error("waited for ever")
	}
}

// A node that waits for its custodians says so first, and is ready later.
func TestStartWithUntilReturnsAtThatLineBeforeTheProcessIsReady(t *testing.T) {
	r, w, err := os.Pipe()
	Must(t, err)
	defer r.Close()
	defer w.Close()
	s, err := Start(t.Context(), Config{Name: "sh", Files: []*os.File{r}, Until: "stage=sealed", ReadyTimeout: 10 * time.Second,
		Command: []string{"sh", "-c", "echo stage=sealed >&2; read x <&3; echo ready; exec sleep 60"}})
	Must(t, err)
	defer s.Kill()
	if s.ready() {
		t.Error("it was ready before it was told")
	}
	if _, err := w.WriteString("go on\n"); err != nil {
		t.Fatal(err)
	}
	if err := s.AwaitReady(t.Context()); err != nil {
		t.Error(err)
	}
	s.Kill()
	if err := s.AwaitReady(t.Context()); err != nil {
		t.Errorf("it was ready before it ended: %v", err)
	}
}

func TestServerProcessInheritsExtraFileDescriptors(t *testing.T) {
	r, w, err := os.Pipe()
	Must(t, err)
	defer r.Close()
	s, err := shell(t, "echo hello >&3; echo ready; exec sleep 60", w)
	Must(t, err)
	w.Close()
	var line string
	if _, err := fmt.Fscanln(r, &line); err != nil || line != "hello" {
		t.Errorf("got %q, %v from descriptor 3", line, err)
	}
	s.Stop()
}
