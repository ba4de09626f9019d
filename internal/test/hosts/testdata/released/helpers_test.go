package main

// The helpers of a release's cmd/cloakroom/goclient_test.go. They start the program that CLOAKROOM_PROGRAM names.

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
)

const clusterToken = "cluster-token"

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

type devProcess struct{ urls []string }

func startProcess(t *testing.T, nodes int) *devProcess {
	cmd := exec.CommandContext(t.Context(), os.Getenv("CLOAKROOM_PROGRAM"), "dev", "--nodes", fmt.Sprint(nodes), "--token", clusterToken,
		"--listen", "127.0.0.1:0", "--memory-limit", "1GiB", "--control", "dev.sock", "--watch-stdin")
	cmd.Dir = t.TempDir()
	cmd.Stderr = t.Output()
	_, err := cmd.StdinPipe() // it closes when this process ends, and so ends the nodes
	must(t, err)
	out, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // a killed process always ends with an error

	p := new(devProcess)
	for lines := bufio.NewScanner(out); len(p.urls) < nodes && lines.Scan(); {
		if words := strings.Fields(lines.Text()); len(words) > 1 && words[0] == "ready" {
			p.urls = append(p.urls, words[1])
		} else if len(words) > 2 && words[0] == "node" {
			p.urls = append(p.urls, words[2])
		}
	}
	if len(p.urls) < nodes {
		t.Fatalf("%d of %d nodes are ready", len(p.urls), nodes)
	}
	return p
}
