package main

import (
	"log/slog"
	"path/filepath"
	"testing"
)

func TestOnlyANodeThatHasJoinedStartsWithoutItsTokenFile(t *testing.T) {
	f := found(t, "")
	file, err := readConfig(f.config)
	if err != nil {
		t.Fatal(err)
	}
	h := &host{file: file, log: slog.New(slog.DiscardHandler)}
	gone := filepath.Join(f.folder, "join.token")
	for path, want := range map[string]string{gone: "", "-": "-", f.config: f.config} {
		if got := h.neededToken(path); got != want {
			t.Errorf("a member reads %q, want %q", got, want)
		}
	}
	file.Node.Data = t.TempDir()
	if got := h.neededToken(gone); got != gone {
		t.Errorf("a new node reads %q, want %q", got, gone)
	}
}
