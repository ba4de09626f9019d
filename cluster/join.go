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

// joiner brings this node into its cluster: by founding it, joining it, or returning to it.
type joiner struct {
	*groups
	net       *network
	comparer  *comparer
	dirClient *dirClient
	replicas  *replicas
	admitter  *admitter

	listedID       atomic.Pointer[string] // the local directory replica that this node's view has listed
	diskReplicaID  string                 // the directory replica found on disk; set before the first join request
	noDirectoryLog atomic.Bool            // this start found no usable log of the directory, or discarded it
	registeredBoot atomic.Uint64          // a later boot number of this node, which the cluster knows
	removed        atomic.Bool            // another node said that this one was removed
}

// join asks the other nodes to register this one, and returns when its own view lists it.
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

// peerAddrs returns the addresses of other nodes that may have the directory.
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
		if n := &view.Nodes[i]; n.Active() && n.Name != j.cfg.Node {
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

// voterAddrs returns the addresses of the other nodes that vote in the directory.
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

// requestJoin sends a join request to each known address in turn, until a node accepts it or
// refuses it for good, or ctx ends.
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

// requestJoinAt sends a join request to one address, and stores the reply's list of voters.
func (j *joiner) requestJoinAt(ctx context.Context, addr string, self replica.Identity) error {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	req := j.joinRequest(self)
	body, who, err := j.net.CallNew(ctx, addr, uint8(wire.Join), req.Append(nil))
	if err != nil {
		return fmt.Errorf("join at %s: %w", addr, err)
	}
	if who.Incarnation == j.life {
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

// joinRequest describes this node and its directory replica, self.
func (j *joiner) joinRequest(self replica.Identity) wire.JoinRequest {
	return wire.JoinRequest{Node: j.cfg.Node, Incarnation: j.life, Address: j.net.Addr(), Zone: j.cfg.Network.Zone,
		API: j.cfg.Network.API, Boot: j.boot(), Replica: wire.Identity{ID: self.ID, Address: self.Addr}, Kept: j.wasListed(self.ID)}
}

// markListed records that the directory has listed the local directory replica id.
func (j *joiner) markListed(id string) { j.listedID.Store(&id) }

// wasListed reports whether the directory has ever listed the local directory replica id.
// A replica that was listed and then dropped must not be listed again.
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
