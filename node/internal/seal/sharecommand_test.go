//go:build unix

package seal

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"cloakroom/securemem"
)

func TestACommandThatHangsIsKilledWithItsChildren(t *testing.T) {
	memory, err := securemem.Open(securemem.Config{Lock: securemem.LockOff, Limit: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer memory.Close()
	script, fifo := filepath.Join(t.TempDir(), "script"), filepath.Join(t.TempDir(), "fifo")
	if err := os.WriteFile(script, []byte("sleep 600 3>"+fifo+"; true"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Mkfifo(fifo, 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, timeOut := context.WithCancel(t.Context())
	defer timeOut()
	ended := make(chan error)
	go func() {
		_, err := runCommand(ctx, memory, nil, "sh "+script)
		ended <- err
	}()
	child, err := os.Open(fifo) // returns once the child runs
	if err != nil {
		t.Fatal(err)
	}
	defer child.Close()
	timeOut()
	if err := <-ended; err == nil || !strings.Contains(err.Error(), "was killed") {
		t.Errorf("got %v", err)
	}
	_, _ = io.ReadAll(child) // returns once the child has ended
}
