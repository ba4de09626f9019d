package node

import (
	"context"
	"errors"
	"sync"
	"time"

	"cloakroom/internal/wait"
)

// drainWait is how long requests under way have to end: longer than the front
// door lets one take, so that no memory is unmapped under a handler.
const drainWait = 25 * time.Second

// Shut closes the front door and lets the requests under way end. The node
// goes on as a member of its cluster until Close. A second call does nothing.
func (n *Node) Shut() error {
	n.ready.Store(false)
	servers := n.servers()
	if len(servers) == 0 || n.shut.Swap(true) {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), drainWait)
	defer cancel()
	faults := make([]error, len(servers))
	var closing sync.WaitGroup
	for i, server := range servers {
		closing.Go(func() { faults[i] = errors.Join(server.Close(ctx), <-server.ended) }) // ends with ctx
	}
	closing.Wait()
	return errors.Join(faults...)
}

// AwaitOthers returns when every group can go on without this node. If waiting does
// not help, it returns the reasons.
func (n *Node) AwaitOthers(ctx context.Context) (reasons []string) {
	if !n.ready.Load() || n.cfg.Network == nil {
		return nil
	}
	return n.desk.AwaitOthers(ctx)
}

// Leave prepares an end that nobody notices: the node says that it is not ready
// any more, gives away what it leads, and has callers go elsewhere with their
// next request. It returns when they have, after linger at the latest. Close
// comes next; until then the node answers all that comes.
func (n *Node) Leave(linger time.Duration) {
	if !n.ready.Swap(false) {
		return // nobody was told that it is
	}
	n.cluster.Leave()
	for _, server := range n.servers() {
		server.Farewell()
	}
	if n.server == nil {
		return
	}
	wait.Until(context.Background(), linger, func() bool { return n.server.Stats().Connections == 0 })
}

// Close lets requests under way end, stops every room and wipes all memory.
func (n *Node) Close() error {
	faults := []error{n.Shut(), n.closeSide(sideWait)}
	n.releaseBudgets()
	n.keepLastHead()
	n.cancel()
	n.awaitJobs()
	if n.cluster != nil {
		faults = append(faults, n.cluster.Close())
	}
	return errors.Join(append(faults, n.wipe())...)
}

// releaseWait bounds how long a node that stops tries to return its part of the budgets.
const releaseWait = time.Second

func (n *Node) releaseBudgets() {
	if n.Stage() == Ready {
		ctx, cancel := context.WithTimeout(n.ctx, releaseWait)
		defer cancel()
		n.budgets.Release(ctx)
	}
}

// Kill ends the node like a crash: no request under way is answered, no other
// node is told, nothing that is queued is finished. Unlike after a crash all
// its memory has been wiped when Kill returns.
func (n *Node) Kill() error {
	n.ready.Store(false)
	n.cancel()
	if servers := n.servers(); len(servers) > 0 && !n.shut.Swap(true) {
		for _, server := range servers {
			server.Cut()
			<-server.ended
		}
	}
	n.closeSide(0) //nolint:errcheck // whoever waits there is on their own
	n.awaitJobs()
	var faults []error
	if n.cluster != nil {
		faults = append(faults, n.cluster.Kill())
	}
	return errors.Join(append(faults, n.wipe())...)
}

// awaitJobs waits for all that runs in the background. n.ctx has ended.
func (n *Node) awaitJobs() {
	if n.desk != nil {
		n.desk.Close()
	}
	n.running.Wait()
}

// wipe closes the rooms that hold keys and values, once nobody uses them. A
// handler that does not end keeps its memory: it would fault without.
func (n *Node) wipe() error {
	ctx, cancel := context.WithTimeout(context.Background(), drainWait)
	defer cancel()
	for _, server := range n.servers() {
		if err := server.Quiesce(ctx); err != nil {
			return err
		}
	}
	if n.door != nil {
		n.door.Close()
	}
	var faults []error
	if n.audit != nil {
		if err := n.trail.Close(); err != nil {
			return err
		}
		faults = append(faults, n.audit.Close())
	}
	if n.subjects != nil {
		n.subjects.Close()
	}
	if n.records != nil {
		n.records.Close()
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
