package dev

import (
	"bufio"
	"context"
	"errors"
	"io"

	"cloakroom/internal/ui/cli"
)

// watchInput returns a context that is also canceled when in reaches its end, and a channel that
// receives a value for each line "reset". The kernel closes a pipe whenever the writing process
// exits, even by SIGKILL.
func watchInput(ctx context.Context, in io.Reader) (context.Context, <-chan struct{}) {
	ctx, cancel := context.WithCancel(ctx)
	resets := make(chan struct{})
	go func() { // ends with the input, or with the process
		defer cancel()
		for lines := bufio.NewReader(in); ; {
			line, _, err := lines.ReadLine()
			if err != nil { // a read error counts as the end
				return
			}
			if string(line) == "reset" {
				resets <- struct{}{}
			}
		}
	}()
	return ctx, resets
}

// reset replaces the only node by an empty one. A new node also forgets erasures, budgets and
// idempotency keys, which erasing everybody would not.
func (c *cluster) reset(ctx context.Context) error {
	if c.port == nil {
		return cli.Usagef("reset needs one node, and no --control")
	}
	if err := c.kill(1, true); err != nil {
		return err
	}
	s, err := c.acquire(1, dead, starting)
	if err != nil {
		return err
	}
	if err := c.startNode(ctx, s, c.port.borrow()); err != nil {
		return err
	}
	c.release(s, alive)
	return errors.Join(c.browsers.nodeStarted(0, s.node), c.waitHealthy(ctx, nil))
}
