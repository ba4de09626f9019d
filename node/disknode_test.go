package node_test

import (
	"bytes"
	"context"
	"log/slog"
	"sync"
	"testing"
	"time"

	"cloakroom/node"
)

// logBuffer is a log buffer that is safe for concurrent use.
type logBuffer struct {
	mu  sync.Mutex
	all bytes.Buffer
}

func (l *logBuffer) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.all.Write(b)
}

func (l *logBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.all.String()
}

// diskNode is one run of a node that has a data folder.
type diskNode struct {
	t      *testing.T
	node   *node.Node
	cfg    node.Config
	logs   *logBuffer
	runErr chan error // what Run returned
	cancel context.CancelFunc
}

// runDiskNode opens a node and runs it in the background. The test's cleanup closes it.
func runDiskNode(t *testing.T, cfg node.Config) *diskNode {
	t.Helper()
	c := &diskNode{t: t, cfg: cfg, logs: &logBuffer{}, runErr: make(chan error, 1)}
	c.cfg.Logger = slog.New(slog.NewTextHandler(c.logs, &slog.HandlerOptions{Level: slog.LevelDebug}))
	var err error
	if c.node, err = node.Open(t.Context(), c.cfg); err != nil {
		t.Fatal(err)
	}
	var ctx context.Context
	ctx, c.cancel = context.WithCancel(t.Context())
	go func() { c.runErr <- c.node.Run(ctx) }() // ends with ctx
	t.Cleanup(c.close)
	return c
}

func (c *diskNode) close() {
	c.cancel()
	if c.node == nil {
		return
	}
	if err := c.node.Close(); err != nil {
		c.t.Errorf("close node: %v", err)
	}
	c.node = nil
}

// waitReady waits until the node is ready.
func (c *diskNode) waitReady() {
	c.t.Helper()
	select {
	case err := <-c.runErr:
		if err != nil {
			c.t.Fatalf("%v\n%s", err, c.logs)
		}
	case <-time.After(60 * time.Second):
		c.t.Fatalf("not ready: %s\n%s", c.node.Stage(), c.logs)
	}
}

// waitFailed waits until the node's start fails, and returns the error.
func (c *diskNode) waitFailed() error {
	c.t.Helper()
	select {
	case err := <-c.runErr:
		if err == nil {
			c.t.Fatal("the node was let in")
		}
		return err
	case <-time.After(60 * time.Second):
		c.t.Fatalf("still trying: %s\n%s", c.node.Stage(), c.logs)
		return nil
	}
}
