package main

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// brokenPipe returns a pipe whose reader has gone.
func brokenPipe(t *testing.T) *os.File {
	t.Helper()
	reader, writer, err := os.Pipe()
	must(t, errors.Join(err, reader.Close()))
	t.Cleanup(func() { writer.Close() })
	return writer
}

func TestANodeOutlivesTheReaderOfItsLog(t *testing.T) {
	t.Parallel()
	for _, args := range [][]string{
		{"node", "run", "--config", initNode(t, "").config},
		{"dev", "--listen", "127.0.0.1:0", "--memory-lock", "off", "--memory-limit", "64MiB"},
	} {
		cmd := exec.CommandContext(t.Context(), "cloakroom", args...)
		cmd.Env, cmd.Stderr = append(os.Environ(), "RUNTIME_DIRECTORY="+t.TempDir()), brokenPipe(t)
		out, err := cmd.StdoutPipe()
		must(t, err)
		must(t, cmd.Start())
		if line, _ := bufio.NewReader(out).ReadString('\n'); strings.HasPrefix(line, "ready ") {
			must(t, errors.Join(out.Close(), cmd.Process.Signal(syscall.SIGTERM)))
		}
		if err := cmd.Wait(); err != nil {
			t.Errorf("%s: %v, want an orderly stop", args[0], err)
		}
	}
}

func TestOtherCommandsEndQuietlyInABrokenPipe(t *testing.T) {
	t.Parallel()
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), "cloakroom", "help")
	cmd.Stdout, cmd.Stderr = brokenPipe(t), &stderr
	if err := cmd.Run(); err == nil || stderr.Len() > 0 {
		t.Errorf("got %v and %q, want a failure without a word", err, &stderr)
	}
}

func TestStrayFilesNeitherStopANodeNorVanish(t *testing.T) {
	t.Parallel()
	f := initNode(t, "")
	run := func() *service {
		s := f.service(t, "--share-file", f.share).start()
		s.await("STATUS=Serving at")
		s.stop()
		return s
	}
	if log := run().log.String(); strings.Contains(log, "not the node's") {
		t.Errorf("the node warns of its own files:\n%s", log)
	}
	data := filepath.Join(f.folder, "data")
	folders, err := filepath.Glob(filepath.Join(data, "*", "r-*"))
	must(t, err)
	var strays []string
	for _, dir := range append(folders, data, filepath.Join(data, "directory"), filepath.Join(data, "shards")) {
		must(t, os.Mkdir(filepath.Join(dir, "notes"), 0o700))
		strays = append(strays, filepath.Join(dir, ".keep"), filepath.Join(dir, "old.seg"), filepath.Join(dir, "notes", "a.txt"))
	}
	for _, name := range strays {
		must(t, os.WriteFile(name, nil, 0o600))
	}
	wantParts(t, run().log.String(), fmt.Sprint("count=", len(strays)-3), "directory/notes") // files at the folder's top level do not count
	for _, name := range strays {
		if _, err := os.Stat(name); err != nil {
			t.Error(err)
		}
	}
}
