package dev

import (
	"bufio"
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

	"cloakroom/cmd/internal/daemon"
	"cloakroom/cmd/internal/failure"
	"cloakroom/internal/osfile"
	"cloakroom/internal/ui/cli"
)

// A dev process accepts requests on a unix socket that only its user can open. The client sends one
// request as a line of JSON. The server sends one or more responses, and sets Done in the last.

// controlRequest is a command for a dev process.
type controlRequest struct {
	Command string `json:"command"` // kill, restart or list
	Node    int    `json:"node,omitempty"`
	Force   bool   `json:"force,omitempty"`
}

// controlResponse reports the progress or the result of a request.
type controlResponse struct {
	Done  bool       `json:"done"`
	Code  int        `json:"code,omitempty"` // exit code of the command
	Text  string     `json:"text,omitempty"`
	Ready int        `json:"ready,omitempty"` // how many of the Of groups tolerate the loss of a node
	Of    int        `json:"of,omitempty"`
	Nodes []nodeInfo `json:"nodes,omitempty"`
}

// nodeInfo describes one node in the output of `dev list`.
type nodeInfo struct {
	Node    int    `json:"node"`
	State   string `json:"state"`
	URL     string `json:"url"`
	Cluster string `json:"cluster,omitempty"`
	Leads   int    `json:"leads"` // number of groups that the node leads
}

const (
	maxControlRequest  = 4 << 10         // bytes
	controlReadTimeout = 5 * time.Second // for reading the request
	restartTimeout     = 2 * time.Minute // includes the time to catch up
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
func makePrivateFolder(folder string) error {
	if err := os.Mkdir(folder, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return checkPrivateFolder(folder)
}

func checkPrivateFolder(folder string) error {
	info, err := os.Lstat(folder)
	if err != nil {
		return err
	}
	if !info.IsDir() || info.Mode().Perm()&0o077 != 0 || osfile.InodeOf(info).UID != os.Getuid() {
		return fmt.Errorf("%s is not a folder that you alone can reach", folder)
	}
	return nil
}

// controlServer serves the control socket of a dev process.
type controlServer struct {
	cluster  *cluster
	urlOf    func(addr string) string
	listener net.Listener
	cancel   context.CancelFunc
	serving  sync.WaitGroup
}

// prepareControlPath returns path. If that is empty, it derives one from addr, and creates its folder.
func prepareControlPath(path, addr string) (string, error) {
	if path != "" {
		return path, nil
	}
	path, err := controlPath(addr)
	if err != nil {
		return "", err
	}
	if err := makePrivateFolder(filepath.Dir(path)); err != nil {
		return "", fmt.Errorf("open control socket: %w (another place: --control)", err)
	}
	return path, nil
}

// startControl opens the socket at path, or the one derived from addr.
func startControl(nodes *cluster, urlOf func(string) string, path, addr string) (*controlServer, error) {
	path, err := prepareControlPath(path, addr)
	if err != nil {
		return nil, err
	}
	listener, err := daemon.ListenSocket(path)
	if err != nil {
		return nil, fmt.Errorf("open control socket: %w (another place: --control)", err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	c := &controlServer{cluster: nodes, urlOf: urlOf, listener: listener, cancel: cancel}
	c.serving.Go(func() { c.serve(ctx) }) // close stops it
	return c, nil
}

// close cancels the running requests, waits for them, and removes the socket.
func (c *controlServer) close() {
	c.cancel()
	c.listener.Close()
	c.serving.Wait()
}

func (c *controlServer) serve(ctx context.Context) {
	for {
		conn, err := c.listener.Accept()
		if err != nil {
			return
		}
		c.serving.Go(func() { c.serveConn(ctx, conn) }) // ends with its request, or with ctx
	}
}

// serveConn reads one request from conn, executes it, and writes the responses.
func (c *controlServer) serveConn(ctx context.Context, conn net.Conn) {
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()  // ends the wait below
	conn.SetReadDeadline(time.Now().Add(controlReadTimeout)) // the read reports a broken connection
	write := json.NewEncoder(conn)
	var req controlRequest
	line, err := bufio.NewReader(io.LimitReader(conn, maxControlRequest)).ReadBytes('\n')
	if err != nil || json.Unmarshal(line, &req) != nil {
		write.Encode(controlResponse{Done: true, Code: cli.ExitUsage, Text: "the order is not understood"}) // the client may be gone
		return
	}
	last := c.execute(ctx, req, func(r controlResponse) { write.Encode(r) })
	last.Done = true
	write.Encode(last)
}

func (c *controlServer) execute(ctx context.Context, req controlRequest, progress func(controlResponse)) controlResponse {
	began := time.Now()
	var err error
	text := ""
	switch req.Command {
	case "list":
		return controlResponse{Nodes: c.cluster.list(c.urlOf)}
	case "kill":
		err = c.cluster.kill(req.Node, req.Force)
		text = fmt.Sprintf("node %d is dead", req.Node)
	case "restart":
		ctx, cancel := context.WithTimeout(ctx, restartTimeout)
		defer cancel()
		err = c.cluster.restart(ctx, req.Node, func(done, of int) { progress(controlResponse{Ready: done, Of: of}) })
		text = fmt.Sprintf("node %d is back after %.1f s", req.Node, time.Since(began).Seconds())
	default:
		err = errors.New("the order is not understood")
	}
	if err != nil {
		return controlResponse{Code: failure.ExitCode(err), Text: err.Error()}
	}
	return controlResponse{Text: text}
}
