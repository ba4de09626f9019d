//go:build dumptest

package node

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"fmt"
	"io"
	"sync"

	"cloakroom"
	"cloakroom/node/api"
)

// hooks holds the keys that the dump test leaks on purpose, to prove that the test detects a leak.
type hooks struct {
	leaky  bool
	keys   [][]byte
	blocks []cipher.Block
}

// TellKeys writes the node's current raw keys to out, one per line, as
// `<hex with every bit inverted> <node>: <name>`. It exists only in builds with the tag dumptest.
func (n *Node) TellKeys(out io.Writer) error {
	for _, key := range n.keys.RawKeysForTest() {
		if _, err := fmt.Fprintf(out, "%x %s: %s\n", key.Inverted, n.cfg.Name, key.Name); err != nil {
			return err
		}
	}
	return nil
}

// LeakForTest makes the node leak on purpose: values pass through the Go heap, and copies of the keys
// stay there. Call it before Serve.
func (n *Node) LeakForTest() error {
	n.leaky = true
	return n.leakKeys()
}

func (n *Node) leakKeys() error {
	for _, key := range n.keys.RawKeysForTest() {
		raw := make([]byte, len(key.Inverted))
		for i, b := range key.Inverted {
			raw[i] = ^b
		}
		n.hooks.keys = append(n.hooks.keys, raw)
		if len(raw) == 32 {
			block, err := aes.NewCipher(raw)
			if err != nil {
				return err
			}
			n.blocks = append(n.blocks, block)
		}
	}
	return nil
}

// service returns the service behind the API server.
func (n *Node) service() api.Service {
	if n.leaky {
		return &leaky{Service: &n.apiService}
	}
	return &n.apiService
}

// leaky wraps a service and copies values into strings on the heap, as an ordinary program would.
// The strings live as long as the node.
type leaky struct {
	api.Service
	mu      sync.Mutex
	strings []string
}

func (c *leaky) keep(value []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.strings = append(c.strings, string(value))
}

// Deposit implements api.Service.
func (c *leaky) Deposit(ctx context.Context, req *api.Request, d *api.Deposit) (api.Deposited, error) {
	for _, f := range d.Fields {
		c.keep(f.Value)
	}
	return c.Service.Deposit(ctx, req, d)
}

// Get implements api.Service.
func (c *leaky) Get(ctx context.Context, req *api.Request, id cloakroom.Pseudonym, q *api.Query, reply *api.SubjectReply) error {
	err := c.Service.Get(ctx, req, id, q, reply)
	if content, fault := reply.Content(); fault == nil {
		c.keep(content)
	}
	return err
}
