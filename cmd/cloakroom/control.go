package main

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"
)

// A dev process accepts requests on a unix socket that only its user can open. The client sends one
// request as a line of JSON. The server sends one or more responses, and sets Done in the last.

// controlRequest is a command for a dev process.
type order struct {
	Command string `json:"command"` // kill, restart or list
	Node    int    `json:"node,omitempty"`
	Force   bool   `json:"force,omitempty"`
}

// controlResponse reports the progress or the result of a request.
type reply struct {
	Done  bool     `json:"done"`
	Code  int      `json:"code,omitempty"` // exit code of the command
	Text  string   `json:"text,omitempty"`
	Ready int      `json:"ready,omitempty"` // how many of the Of groups tolerate the loss of a node
	Of    int      `json:"of,omitempty"`
	Nodes []placed `json:"nodes,omitempty"`
}

// devNodeInfo describes one node in the output of `dev list`.
type placed struct {
	Node    int    `json:"node"`
	State   string `json:"state"`
	URL     string `json:"url"`
	Cluster string `json:"cluster,omitempty"`
	Leads   int    `json:"leads"` // number of groups that the node leads
}

const (
	maxOrder     = 4 << 10         // bytes
	orderWait    = 5 * time.Second // for reading the request
	restartLimit = 2 * time.Minute // includes the time to catch up
)

// controlPath returns the socket path of the dev process whose first node has the API address addr.
func controlPath(addr string) (string, error) {
	_, port, err := net.SplitHostPort(addr)
	if err != nil {
		return "", errors.New("no port in the address: name the socket with --control")
	}
	folder := filepath.Join(os.TempDir(), fmt.Sprintf("cloakroom-%d", os.Getuid()))
	if runtime := os.Getenv("XDG_RUNTIME_DIR"); runtime != "" {
		folder = filepath.Join(runtime, "cloakroom")
	}
	return filepath.Join(folder, "dev-"+port+".sock"), nil
}

// makePrivateFolder creates the folder for a socket if it is missing, and checks that only this user
// can access it. Any user could have created it first in the shared temporary folder.
func ownFolder(folder string) error {
	if err := os.Mkdir(folder, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return checkFolder(folder)
}

func checkFolder(folder string) error {
	info, err := os.Lstat(folder)
	if err != nil {
		return err
	}
	if !info.IsDir() || info.Mode().Perm()&0o077 != 0 || ownerOf(info) != os.Getuid() {
		return fmt.Errorf("%s is not a folder that you alone can reach", folder)
	}
	return nil
}

// controlServer serves the control socket of a dev process.
type control struct {
	fleet    *fleet
	urlOf    func(addr string) string
	listener net.Listener
	cancel   context.CancelFunc
	serving  sync.WaitGroup
}

// startControl opens the socket at path, or the one derived from addr.
func startControl(f *fleet, urlOf func(string) string, path, addr string) (*control, error) {
	if path == "" {
		var err error
		if path, err = controlPath(addr); err != nil {
			return nil, err
		}
		if err := ownFolder(filepath.Dir(path)); err != nil {
			return nil, fmt.Errorf("open control socket: %w (another place: --control)", err)
		}
	}
	listener, err := listenSocket(path)
	if err != nil {
		return nil, fmt.Errorf("open control socket: %w (another place: --control)", err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	c := &control{fleet: f, urlOf: urlOf, listener: listener, cancel: cancel}
	c.serving.Go(func() { c.serve(ctx) }) // close stops it
	return c, nil
}

// close cancels the running requests, waits for them, and removes the socket.
func (c *control) close() {
	c.cancel()
	c.listener.Close() //nolint:errcheck // nobody is left to be told
	c.serving.Wait()
}

func (c *control) serve(ctx context.Context) {
	for {
		conn, err := c.listener.Accept()
		if err != nil {
			return
		}
		c.serving.Go(func() { c.answer(ctx, conn) }) // ends with its request, or with ctx
	}
}

// serveConn reads one request from conn, executes it, and writes the responses.
func (c *control) answer(ctx context.Context, conn net.Conn) {
	defer conn.Close()                                      //nolint:errcheck // all was said
	defer context.AfterFunc(ctx, func() { conn.Close() })() //nolint:errcheck // ends the wait below
	conn.SetReadDeadline(time.Now().Add(orderWait))         //nolint:errcheck // the Read tells
	write := json.NewEncoder(conn)
	var o order
	line, err := bufio.NewReader(io.LimitReader(conn, maxOrder)).ReadBytes('\n')
	if err != nil || json.Unmarshal(line, &o) != nil {
		write.Encode(reply{Done: true, Code: exitUsage, Text: "the order is not understood"}) //nolint:errcheck // the asker may be gone
		return
	}
	last := c.carryOut(ctx, o, func(r reply) { write.Encode(r) }) //nolint:errcheck // as above
	last.Done = true
	write.Encode(last) //nolint:errcheck // as above
}

func (c *control) carryOut(ctx context.Context, o order, tell func(reply)) reply {
	began := time.Now()
	var err error
	text := ""
	switch o.Command {
	case "list":
		return reply{Nodes: c.fleet.list(c.urlOf)}
	case "kill":
		err = c.fleet.kill(o.Node, o.Force)
		text = fmt.Sprintf("node %d is dead", o.Node)
	case "restart":
		ctx, cancel := context.WithTimeout(ctx, restartLimit)
		defer cancel()
		err = c.fleet.restart(ctx, o.Node, func(done, of int) { tell(reply{Ready: done, Of: of}) })
		text = fmt.Sprintf("node %d is back after %.1f s", o.Node, time.Since(began).Seconds())
	default:
		err = errors.New("the order is not understood")
	}
	if err != nil {
		return reply{Code: cmp.Or(codeOf(err), exitFailed), Text: err.Error()}
	}
	return reply{Text: text}
}

// controlExitCode returns the exit code for a failed request.
func codeOf(err error) int {
	switch {
	case errors.Is(err, errNoNode):
		return exitUsage
	case errors.Is(err, errUnsafe):
		return exitNotNow
	}
	return exitCode(err)
}
