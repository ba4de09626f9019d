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
	"cloakroom/node/internal/api"
)

// TellKeys writes the node's current raw keys to out, one per line, as
// `<hex with every bit inverted> <node>: <name>`. It exists only in builds with the tag dumptest.
func (n *Node) TellKeys(out io.Writer) error {
	for _, key := range n.keys.Keyring().RawKeysForTest() {
		if _, err := fmt.Fprintf(out, "%x %s: %s\n", key.Inverted, n.cfg.Name, key.Name); err != nil {
			return err
		}
	}
	return nil
}

// LeakForTest makes the node leak on purpose: values pass through the Go heap, and copies of the keys
// stay there. Call it before Serve.
func (n *Node) LeakForTest() error {
	leak := &leaky{Reader: n.routes.Reader, Writer: n.routes.Writer}
	n.routes.Reader = leak
	n.routes.Writer = leak
	for _, key := range n.keys.Keyring().RawKeysForTest() {
		raw := make([]byte, len(key.Inverted))
		for i, b := range key.Inverted {
			raw[i] = ^b
		}
		leak.keys = append(leak.keys, raw)
		if len(raw) == 32 {
			block, err := aes.NewCipher(raw)
			if err != nil {
				return err
			}
			leak.blocks = append(leak.blocks, block)
		}
	}
	return nil
}

// leaky wraps reads and writes, and copies values into strings on the heap, as an ordinary program would. It
// also holds copies of the keys. All of them live as long as the node, to prove that the dump test detects a leak.
type leaky struct {
	api.Reader
	api.Writer
	keys   [][]byte
	blocks []cipher.Block

	mu      sync.Mutex
	strings []string
}

func (c *leaky) keep(value []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.strings = append(c.strings, string(value))
}

// Deposit implements api.Writer.
func (c *leaky) Deposit(ctx context.Context, req *api.WriteRequest, d *api.Deposit) (api.Deposited, error) {
	for _, f := range d.Fields {
		c.keep(f.Value)
	}
	return c.Writer.Deposit(ctx, req, d)
}

// Get implements api.Reader.
func (c *leaky) Get(ctx context.Context, req *api.Request, id cloakroom.Pseudonym, q *api.Query, reply *api.SubjectReply) error {
	err := c.Reader.Get(ctx, req, id, q, reply)
	if content, fault := reply.Content(); fault == nil {
		c.keep(content)
	}
	return err
}
