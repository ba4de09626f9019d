package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/replica"
	"cloakroom/cluster/wire"
	"cloakroom/internal/wait"
)

// joiner brings this node into its cluster: it founds it, joins it, or comes back to it.
type joiner struct {
	*groups
	net       *network
	comparer  *comparer
	dirClient *dirClient
	replicas  *replicas
	admitter  *admitter

	listedID       atomic.Pointer[string] // replica of the directory that its own view has listed
	diskReplicaID  string                 // replica of the directory whose log was on disk; set before the first knock
	noDirectoryLog atomic.Bool            // this start found no usable log of the directory, or gave it up
	registeredBoot atomic.Uint64          // boot of this node that the cluster was found to know
	removed        atomic.Bool            // another node said that this one was removed
}

// join has this node taken into the cluster of its seeds and returns when the
// directory's own view, which is here by then, says so.
func (j *joiner) join(ctx context.Context, self replica.Identity) error {
	for {
		if err := j.requestJoin(ctx, self); err != nil {
			return err
		}
		attempt, cancel := context.WithTimeout(ctx, firstViewTimeout)
		err := j.views.await(attempt, j.isRegisteredIn)
		cancel()
		if err == nil {
			return nil
		}
		if ctx.Err() != nil {
			return fmt.Errorf("join: %w", err)
		}
	}
}

// acquaintances are the addresses of other nodes that may have the directory.
func (j *joiner) peerAddrs() []string {
	seen := map[string]bool{j.net.Addr(): true, "": true}
	var addrs []string
	add := func(addr string) {
		if !seen[addr] {
			seen[addr] = true
			addrs = append(addrs, addr)
		}
	}
	view := j.latestView()
	for i := range view.Nodes {
		if n := &view.Nodes[i]; n.Seated() && n.Name != j.cfg.Node {
			add(cmp.Or(j.net.movedAddr(n.Name), n.Address))
		}
	}
	if found := j.cfg.Network.Found; found != nil {
		for _, addr := range found() {
			add(addr)
		}
	}
	for _, addr := range j.cfg.Network.Seeds {
		add(addr)
	}
	return addrs
}

// others returns the addresses of the nodes with a voter of the directory, but
// for this one.
func (j *joiner) voterAddrs() []string {
	var addrs []string
	_, voters := directoryVoters(j.Directory())
	for _, m := range voters {
		if m.Node != j.cfg.Node {
			addrs = append(addrs, cmp.Or(j.net.movedAddr(m.Node), m.NodeAddress))
		}
	}
	return addrs
}

// knock asks at each address to be taken in until one does, one refuses, or
// ctx ends.
func (j *joiner) requestJoin(ctx context.Context, self replica.Identity) error {
	for {
		var errs []error
		for _, addr := range j.peerAddrs() {
			err := j.requestJoinAt(ctx, addr, self)
			if err == nil || isFinalRefusal(err) {
				return err
			}
			errs = append(errs, err)
		}
		if err := wait.For(ctx, joinRetryDelay); err != nil {
			return errors.Join(append(errs, err)...)
		}
	}
}

// requestJoinAt asks one node, and notes in the book whom it names.
func (j *joiner) requestJoinAt(ctx context.Context, addr string, self replica.Identity) error {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	req := j.joinRequest(self)
	body, who, err := j.net.CallNew(ctx, addr, uint8(wire.Join), req.Append(nil))
	if err != nil {
		return fmt.Errorf("join at %s: %w", addr, err)
	}
	if who.Life == j.life {
		return fmt.Errorf("join at %s: it leads to this node itself: %w", addr, cloakroom.ErrUnavailable)
	}
	if err := j.comparer.checkPeer(who); err != nil {
		if _, known := j.comparer.verdictOn(who); !known {
			j.comparer.callSoon(who.Node, addr)
		}
		return fmt.Errorf("join at %s: %w", who.Node, err)
	}
	var reply wire.JoinReply
	if err := reply.Decode(body); err != nil {
		return fmt.Errorf("join at %s: %w", addr, err)
	}
	if known := joinErrors[reply.Reason]; known != nil {
		j.registeredBoot.Store(reply.Boot)
		j.removed.Store(errors.Is(known, ErrRemoved))
		return fmt.Errorf("join at %s: %w: %s", who.Node, known, reply.Text)
	}
	if err := reply.Code.Err(); err != nil {
		return fmt.Errorf("join at %s: %w: %s", who.Node, err, reply.Text)
	}
	if reply.Generation != j.dir.generation.Load() {
		return fmt.Errorf("join at %s: %w: the directory is of generation %d", who.Node, cloakroom.ErrConflict, reply.Generation)
	}
	if reply.Epoch > j.net.voterList.Load().epoch {
		j.net.voterList.Store(&voterList{epoch: reply.Epoch, members: reply.Members})
		j.net.Review()
	}
	return nil
}

// joinRequest says who this node is, and which replica of the directory it
// brings.
func (j *joiner) joinRequest(self replica.Identity) wire.JoinRequest {
	return wire.JoinRequest{Node: j.cfg.Node, Life: j.life, Address: j.net.Addr(), Zone: j.cfg.Network.Zone,
		API: j.cfg.Network.API, Boot: j.boot(), Replica: wire.Identity{ID: self.ID, Address: self.Addr}, Kept: j.wasListed(self.ID)}
}

// listed notes that the directory has listed this node's replica of it.
func (j *joiner) markListed(id string) { j.listedID.Store(&id) }

// knows reports whether the directory has listed that replica of its own: one
// that it lists no more must not be listed again.
func (j *joiner) wasListed(id string) bool {
	listed := j.listedID.Load()
	return id == j.diskReplicaID || listed != nil && id == *listed
}

// LacksDirectory reports whether this node has started without a log of the directory, and has
// not got one since.
func (j *joiner) LacksDirectory() bool {
	return j.noDirectoryLog.Load() && j.dirState().Load().Epoch == 0
}

// Removed reports whether this node was removed from the cluster, as far as it
// knows.
func (j *joiner) Removed() bool {
	info, ok := j.Directory().Node(j.cfg.Node)
	return !j.alone() && (j.removed.Load() || j.Superseded() || ok && info.State == directory.Removed)
}
