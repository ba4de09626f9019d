package audittrail

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"cloakroom"
)

const (
	// sendTimeout bounds one step of the standby copy. The next step continues it.
	sendTimeout = headInterval - time.Second
	// warnAfterSteps is how many steps in a row must fail before the node warns, because a restart makes a few fail.
	warnAfterSteps = 6
)

// StartCopying sends the log to another node before each head, and looks after the standby copy that this node holds.
// Call it once.
func (t *Trail) StartCopying() {
	t.sending <- struct{}{}
	go func() { // ends with t.ctx; Close waits for it, but not for ever, because its disk may hang
		defer func() { <-t.sending }()
		t.keepCopying(t.ctx)
	}()
}

func (t *Trail) keepCopying(ctx context.Context) {
	failed := 0 // steps in a row
	for {
		changed := t.cluster.ViewChanged()
		t.settleStandby(ctx)
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case sent := <-t.sendNow:
			err := t.send(ctx)
			close(sent)
			failed++
			if err == nil {
				failed = 0
			}
			if failed == warnAfterSteps {
				t.cfg.Logger.Warn("no other node has the newest audit entries, so they would be lost with this disk",
					"error", err)
			}
		}
	}
}

// awaitSent starts a step of the standby copy, and waits a short time for its end.
func (t *Trail) awaitSent(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, headTimeout)
	defer cancel()
	sent := make(chan struct{})
	select {
	case t.sendNow <- sent:
	case <-ctx.Done():
	}
	select {
	case <-sent:
	case <-ctx.Done():
	}
}

// releaseStandby has the standby copy deleted, once a hand-over has given another node the whole log. It asks every
// node, because the ring may have just changed. After a failure the cluster keeps the log twice, which only takes room.
func (t *Trail) releaseStandby(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, headTimeout)
	defer cancel()
	var asked sync.WaitGroup
	for _, node := range successors(t.Nodes(), t.cfg.Node) {
		if !t.cluster.Alive(node) {
			continue
		}
		asked.Go(func() { // ends with ctx
			_, _ = t.ask(ctx, node, &request{Standby: t.cfg.Node, Release: true, Within: headTimeout})
		})
	}
	asked.Wait()
}

// send has the next node in the ring bring its copy of this node's logs up to date. It passes over only the nodes that
// send no copy themselves. So no node is asked to hold two, and a holder that is down has no substitute.
func (t *Trail) send(ctx context.Context) error {
	// A node whose folder is gone must not make the copy follow.
	if !t.hasFile() || t.cfg.Log.Ended() || t.cluster.DiskFault() != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, headInterval)
	defer cancel()
	for _, node := range successors(t.Nodes(), t.cfg.Node) {
		if !t.cluster.Alive(node) {
			return fmt.Errorf("%s is down", node)
		}
		a, err := t.ask(ctx, node, &request{Standby: t.cfg.Node, Within: sendTimeout})
		switch {
		case errors.Is(err, cloakroom.ErrMalformed): // release 0.12.0 does not know the request
		case err != nil:
			return fmt.Errorf("ask %s: %w", node, err)
		case a.Refusal == "":
			return nil
		case a.Refusal != noPath:
			return fmt.Errorf("on %s, %s", node, a.Refusal)
		}
	}
	return nil
}

// successors returns the other nodes in the order in which they follow self in the ring of names.
func successors(nodes []string, self string) []string {
	ring := slices.Sorted(slices.Values(nodes))
	at, member := slices.BinarySearch(ring, self)
	if !member {
		return nil
	}
	return slices.Concat(ring[at+1:], ring[:at])
}
