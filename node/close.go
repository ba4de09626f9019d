package node

import (
	"context"
	"errors"
	"sync"
	"time"

	"cloakroom/internal/wait"
)

// shutdownTimeout is how long requests in flight have to finish. It is longer than the API server's
// request timeout, so that no memory is unmapped while a handler uses it.
const shutdownTimeout = 25 * time.Second

// Shut closes the API and browser servers and waits for requests in flight. The node stays a member
// of its cluster until Close. A second call does nothing.
func (n *Node) Shut() error {
	n.ready.Store(false)
	servers := n.servers()
	if len(servers) == 0 || n.shut.Swap(true) {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
	defer cancel()
	faults := make([]error, len(servers))
	var closing sync.WaitGroup
	for i, server := range servers {
		closing.Go(func() { faults[i] = errors.Join(server.Close(ctx), <-server.ended) }) // ends with ctx
	}
	closing.Wait()
	return errors.Join(faults...)
}

// AwaitOthers waits until every group can go on without this node. If waiting does not help, it
// returns the reasons.
func (n *Node) AwaitOthers(ctx context.Context) (reasons []string) {
	if !n.ready.Load() || n.cfg.Network == nil {
		return nil
	}
	return n.unsealed.Load().admin.AwaitOthers(ctx)
}

// Leave prepares a shutdown that callers do not notice. The node reports that it is not ready, transfers
// its leaderships, and tells callers to send their next request elsewhere. Leave returns when the API
// server has no callers left, or after linger. The node keeps answering until Close.
func (n *Node) Leave(linger time.Duration) {
	if !n.ready.Swap(false) {
		return // the node was not reporting ready
	}
	n.cluster.Leave()
	for _, server := range n.servers() {
		server.DisableKeepAlives()
	}
	if n.server == nil {
		return
	}
	var lastCaller time.Time
	requests := n.server.Stats().Requests
	wait.Until(context.Background(), linger, func() bool {
		now := n.server.Stats()
		if now.Connections > 0 || now.Requests > requests {
			lastCaller = time.Now()
		}
		requests = now.Requests
		return time.Since(lastCaller) >= callerPause
	})
}

// callerPause is how long a leaving node waits for a further request. Each reply closes its connection, so a load balancer
// that still uses the node often has none open.
const callerPause = 500 * time.Millisecond

// Close waits for requests in flight, stops every component and wipes all memory.
func (n *Node) Close() error {
	if !n.ending.acquire() {
		return nil
	}
	faults := []error{n.Shut(), n.closeOperatorServer(operatorTimeout)}
	if n.Stage() == Ready {
		n.unsealed.Load().flush()
	}
	n.cancel()
	n.awaitJobs()
	if n.cluster != nil {
		faults = append(faults, n.cluster.Close())
	}
	return errors.Join(append(faults, n.wipe())...)
}

// Kill stops the node as a crash would: it answers no request in flight, tells no other node and
// finishes no queued work. Unlike a crash, it wipes all memory before it returns.
func (n *Node) Kill() error {
	if !n.ending.acquire() {
		return nil
	}
	return n.kill()
}

func (n *Node) kill() error {
	n.ready.Store(false)
	n.cancel()
	if servers := n.servers(); len(servers) > 0 && !n.shut.Swap(true) {
		for _, server := range servers {
			server.Abort()
			<-server.ended
		}
	}
	n.closeOperatorServer(0) // Kill does not wait for operator calls
	n.awaitJobs()
	var faults []error
	if n.cluster != nil {
		faults = append(faults, n.cluster.Kill())
	}
	return errors.Join(append(faults, n.wipe())...)
}

// awaitJobs waits for all background goroutines. The caller has canceled n.ctx.
func (n *Node) awaitJobs() {
	if n.recoverer != nil {
		n.recoverer.Close()
	}
	n.running.Wait()
	if u := n.unsealed.Load(); u != nil {
		u.stop()
	}
}

// wipe closes the components that hold keys and values, once no handler uses them. If a handler does
// not finish in time, wipe returns an error and leaves the memory mapped, or the handler would fault.
func (n *Node) wipe() error {
	ctx, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
	defer cancel()
	for _, server := range n.servers() {
		if err := server.Quiesce(ctx); err != nil {
			return err
		}
	}
	if n.unsealer != nil {
		n.unsealer.Close()
	}
	if u := n.unsealed.Load(); u != nil {
		if err := u.close(); err != nil {
			return err
		}
	}
	var faults []error
	if n.audit != nil {
		faults = append(faults, n.audit.Close())
	}
	if n.keys != nil {
		n.keys.Close()
	}
	if n.memory != nil {
		faults = append(faults, n.memory.Close())
	}
	if n.folder != nil {
		faults = append(faults, n.closeFolder())
	}
	return errors.Join(faults...)
}
