package daemon

import (
	"os"
	"path/filepath"
	"testing"
)

// A file that is not a socket is never replaced.
func TestASocketReplacesNoFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "precious")
	if err := os.WriteFile(path, []byte("keep me"), 0o600); err != nil {
		t.Fatal(err)
	}
	if l, err := ListenSocket(path); err == nil {
		l.Close()
		t.Error("a file was replaced by the socket")
	}
	if text, err := os.ReadFile(path); err != nil || string(text) != "keep me" {
		t.Errorf("the file holds %q, %v", text, err)
	}
}
