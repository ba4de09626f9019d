package main

import (
	"errors"
	"io/fs"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
)

func TestOnlyANodeThatHasJoinedStartsWithoutItsTokenFile(t *testing.T) {
	f := found(t, "")
	file, err := readConfig(f.config)
	must(t, err)
	member := file.Node.Data
	h := &daemon{app: &app{streams: streams{in: strings.NewReader("piped")}}, file: file, log: slog.New(slog.DiscardHandler)}
	for path, want := range map[string]string{
		filepath.Join(f.folder, "gone"): "", f.file(t, "empty", "\n"): "", f.folder: "", f.config: "",
		"-": "piped", f.file(t, "saved", "\ufefftoken\r\n"): "token",
	} {
		h.flags.joinToken, file.Node.Data = path, member
		if got, err := h.joinToken(); string(got) != want || err != nil {
			t.Errorf("%s: a member reads %q, %v, want %q", path, got, err, want)
		}
		file.Node.Data = t.TempDir()
		if _, err := h.joinToken(); want == "" && (!errors.Is(err, errNoJoinToken) || !strings.Contains(err.Error(), path)) {
			t.Errorf("%s: a new node says %v", path, err)
		}
	}
}

func TestAnUnreadableJoinTokenNamesChown(t *testing.T) {
	path := t.TempDir()
	wantParts(t, withChown(fs.ErrPermission, path).Error(), "sudo chown ", path)
}
