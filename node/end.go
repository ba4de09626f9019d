package node

import (
	"context"
	"errors"
	"time"
)

// drainWait is how long requests under way have to end: longer than the front
// door lets one take, so that no memory is unmapped under a handler.
const drainWait = 25 * time.Second

// Shut closes the front door and lets the requests under way end. The node
// goes on as a member of its cluster until Close. A second call does nothing.
func (n *Node) Shut() error {
	n.ready.Store(false)
	if n.server == nil || n.shut.Swap(true) {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), drainWait)
	defer cancel()
	return errors.Join(n.server.Close(ctx), <-n.served)
}

const (
	// mendTime is how long a node that was told to stop stays for groups that are
	// about to get another vote, awayTime for a node that may be back in a moment.
	mendTime = time.Minute
	awayTime = 10 * time.Second
)

// AwaitOthers returns when every group goes on without this node, or when waiting
// does not help: then it says why not. Restarted one after the other, each as soon
// as the one before was ready, all nodes would otherwise lose what is in memory:
// it takes a moment until a replica is made anew.
func (n *Node) AwaitOthers(ctx context.Context) (reasons []string) {
	if !n.ready.Load() || n.cfg.Network == nil {
		return nil
	}
	begun := n.cfg.Uptime()
	look := time.NewTicker(leaveLook)
	defer look.Stop()
	for {
		safe, reasons, err := n.SafeToStop(ctx, n.cfg.Name)
		if safe || err != nil {
			return nil
		}
		patience := time.Duration(0)
		if n.cluster.Mending() {
			patience = mendTime
		} else if len(n.away()) > 0 || len(n.vanished(ctx)) > 0 {
			patience = awayTime // one that was heard a moment ago may have ended since, to start again
		}
		if n.cfg.Uptime()-begun >= patience {
			return reasons
		}
		select {
		case <-look.C:
		case <-ctx.Done():
			return reasons
		}
	}
}

// away returns the nodes of the cluster that were not heard lately.
func (n *Node) away() (names []string) {
	for _, info := range n.cluster.Directory().Nodes {
		if info.Seated() && !n.cluster.Alive(info.Name) {
			names = append(names, info.Name)
		}
	}
	return names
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
	if n.server == nil {
		return
	}
	n.server.Farewell()
	late := time.NewTimer(linger)
	defer late.Stop()
	look := time.NewTicker(leaveLook)
	defer look.Stop()
	for n.server.Stats().Connections > 0 {
		select {
		case <-look.C:
		case <-late.C:
			return
		}
	}
}

// leaveLook is how often a node that leaves looks whether its callers have.
const leaveLook = 20 * time.Millisecond

// Close lets requests under way end, stops every room and wipes all memory.
func (n *Node) Close() error {
	faults := []error{n.Shut(), n.closeSide(sideWait)}
	n.keepLastHead()
	n.cancel()
	n.recovering.close()
	n.running.Wait()
	if n.cluster != nil {
		faults = append(faults, n.cluster.Close())
	}
	return errors.Join(append(faults, n.wipe())...)
}

// Kill ends the node like a crash: no request under way is answered, no other
// node is told, nothing that is queued is finished. Unlike after a crash all
// its memory has been wiped when Kill returns.
func (n *Node) Kill() error {
	n.ready.Store(false)
	n.cancel()
	if n.server != nil && !n.shut.Swap(true) {
		n.server.Cut()
		<-n.served
	}
	n.closeSide(0) //nolint:errcheck // whoever waits there is on their own
	n.recovering.close()
	n.running.Wait()
	var faults []error
	if n.cluster != nil {
		faults = append(faults, n.cluster.Kill())
	}
	return errors.Join(append(faults, n.wipe())...)
}

// wipe closes the rooms that hold keys and values, once nobody uses them. A
// handler that does not end keeps its memory: it would fault without.
func (n *Node) wipe() error {
	if n.server != nil {
		ctx, cancel := context.WithTimeout(context.Background(), drainWait)
		defer cancel()
		if err := n.server.Quiesce(ctx); err != nil {
			return err
		}
	}
	n.giving.Lock()
	defer n.giving.Unlock()
	n.gate.keyed.Store(nil)
	var faults []error
	if n.audit != nil {
		faults = append(faults, n.audit.Close())
	}
	if n.credentials != nil {
		n.credentials.cache.Close()
	}
	if n.records != nil {
		n.records.Close()
	}
	n.unsealing.close()
	n.leaveKeys()
	if n.keys != nil {
		n.keys.Close()
	}
	if n.memory != nil {
		faults = append(faults, n.memory.Close())
	}
	if n.folder != nil {
		faults = append(faults, n.folder.Close())
	}
	return errors.Join(faults...)
}
