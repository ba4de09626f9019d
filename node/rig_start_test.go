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

// logged is a log that can be read while it is written.
type logged struct {
	mu  sync.Mutex
	all bytes.Buffer
}

func (l *logged) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.all.Write(b)
}

func (l *logged) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.all.String()
}

// newcomer is one start of a node with a folder.
type newcomer struct {
	t    *testing.T
	node *node.Node
	cfg  node.Config
	logs *logged
	ran  chan error // what Run returned
	stop context.CancelFunc
}

// launch opens and runs a node. Its end is waited for.
func launch(t *testing.T, cfg node.Config) *newcomer {
	t.Helper()
	c := &newcomer{t: t, cfg: cfg, logs: &logged{}, ran: make(chan error, 1)}
	c.cfg.Logger = slog.New(slog.NewTextHandler(c.logs, &slog.HandlerOptions{Level: slog.LevelDebug}))
	var err error
	if c.node, err = node.Open(t.Context(), c.cfg); err != nil {
		t.Fatal(err)
	}
	var ctx context.Context
	ctx, c.stop = context.WithCancel(t.Context())
	go func() { c.ran <- c.node.Run(ctx) }() // ends with ctx
	t.Cleanup(c.end)
	return c
}

func (c *newcomer) end() {
	c.stop()
	if c.node == nil {
		return
	}
	if err := c.node.Close(); err != nil {
		c.t.Errorf("close node: %v", err)
	}
	c.node = nil
}

// in waits until the node is ready.
func (c *newcomer) in() {
	c.t.Helper()
	select {
	case err := <-c.ran:
		if err != nil {
			c.t.Fatalf("%v\n%s", err, c.logs)
		}
	case <-time.After(60 * time.Second):
		c.t.Fatalf("not ready: %s\n%s", c.node.Stage(), c.logs)
	}
}

// out waits until the node gives up, and returns why.
func (c *newcomer) out() error {
	c.t.Helper()
	select {
	case err := <-c.ran:
		if err == nil {
			c.t.Fatal("the node was let in")
		}
		return err
	case <-time.After(60 * time.Second):
		c.t.Fatalf("still trying: %s\n%s", c.node.Stage(), c.logs)
		return nil
	}
}
