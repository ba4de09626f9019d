package main

import (
	"errors"
	"io"
	"strings"
	"testing"
)

// The first Ctrl-C ends a read from a terminal, on which nobody types.
func TestCtrlCEndsAPrompt(t *testing.T) {
	in, out := io.Pipe()
	defer out.Close()
	interrupted := make(chan struct{})
	typing := &interruptibleReader{in, interrupted}
	go io.WriteString(out, "half")
	p := make([]byte, 16)
	if n, err := typing.Read(p); err != nil || !strings.HasPrefix("half", string(p[:n])) {
		t.Fatalf("%q, %v", p[:n], err)
	}
	close(interrupted)
	if _, err := typing.Read(p); !errors.Is(err, errInterrupted) {
		t.Errorf("got %v", err)
	}
}
