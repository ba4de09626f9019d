package clienttest

import (
	"bufio"
	"bytes"
	"cmp"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"cloakroom/client"
)

const startTimeout = time.Minute

// NodeConfig says how to start a [Node]. The zero value works.
type NodeConfig struct {
	Program string   // its path; "": the variable CLOAKROOM_PROGRAM, or cloakroom on PATH
	Schema  string   // the path of a schema file; "": the fields of `cloakroom dev`
	Budgets []string // for the token, such as "100/1m"
	Safe    bool     // the token has only the rights and budgets of the app.token of `cloakroom up`, so it cannot erase at once
}

// Node is a real node that keeps nothing on disk.
type Node struct {
	Addr   string
	Token  client.Token   // may do everything, unless [NodeConfig.Safe] is set
	Client *client.Client // with the default configuration

	in   io.Writer
	out  *bufio.Scanner
	kill func()
}

// StartNode runs an empty node on a free port until the test ends. The node also ends
// if the test process is killed.
func StartNode(t testing.TB, cfg NodeConfig) *Node {
	t.Helper()
	cmd := cfg.command()
	var log bytes.Buffer
	cmd.Stderr = &log
	// The system closes the node's standard input when this process ends, however it ends.
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatalf("%v: put cloakroom on PATH, or set CLOAKROOM_PROGRAM", err)
	}
	kill := func() { _ = cmd.Process.Kill() } // it may have ended already
	stop := func() { kill(); _ = cmd.Wait() } // a killed process always ends with an error
	t.Cleanup(stop)
	defer time.AfterFunc(startTimeout, kill).Stop()

	node, token := &Node{in: in, out: bufio.NewScanner(out), kill: kill}, []byte(nil)
	if _, err := fmt.Fscanf(out, "ready %s\ntoken %s\n", &node.Addr, &token); err != nil {
		stop()
		t.Fatalf("%s dev ended before it was ready: %s", cmd.Path, bytes.TrimSpace(log.Bytes()))
	}
	if node.Token, err = client.NewToken(token); err != nil {
		t.Fatal(err)
	}
	if node.Client, err = client.New(client.Config{Addr: node.Addr, Token: node.Token}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(node.Client.Close)
	return node
}

// Reset empties the node. It keeps its address and token, and has the schema of its start again.
// No other test may use the node meanwhile.
func (n *Node) Reset(t testing.TB) {
	t.Helper()
	defer time.AfterFunc(startTimeout, n.kill).Stop()
	_, _ = io.WriteString(n.in, "reset\n") // if the node has ended, so has its output
	for n.out.Scan() {
		if n.out.Text() == "reset done" {
			return
		}
	}
	t.Fatal("the node ended before it was empty")
}

func (cfg NodeConfig) command() *exec.Cmd {
	cmd := exec.Command(cmp.Or(cfg.Program, os.Getenv("CLOAKROOM_PROGRAM"), "cloakroom"), "dev", "--listen=127.0.0.1:0", "--watch-stdin")
	if cfg.Schema != "" {
		cmd.Args = append(cmd.Args, "--schema="+cfg.Schema)
	}
	if cfg.Safe {
		cmd.Args = append(cmd.Args, "--safe")
	}
	for _, budget := range cfg.Budgets {
		cmd.Args = append(cmd.Args, "--budget="+budget)
	}
	// The settings for a real cluster must not reach the node.
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "CLOAKROOM_") })
	return cmd
}
