package bootstrap

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/dirclient"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/internal/network"
	"cloakroom/cluster/internal/replicas"
	"cloakroom/cluster/replica"
	"cloakroom/cluster/wire"
	"cloakroom/internal/wait"
)

// Joiner brings this node into its cluster: by founding it, joining it, or returning to it.
type Joiner struct {
	local     *local.Node
	groups    *groups.Table
	net       *network.Network
	comparer  *Comparer
	dirClient *dirclient.Client
	replicas  *replicas.Manager
	admitter  *Admitter

	// listedID is the ID of this node's directory replica, once the directory has named it as a member.
	listedID      atomic.Pointer[string]
	diskReplicaID string // ID of the directory replica found on disk; set before the first join request

	noDirectoryLog atomic.Bool   // this start found no usable log of the directory, or discarded it
	registeredBoot atomic.Uint64 // boot number that the cluster has for this node; the next one must exceed it
	removed        atomic.Bool   // another node said that this one was removed
}

// join asks the other nodes to register this one, and returns when its own view lists it.
func (j *Joiner) join(ctx context.Context, self replica.Identity) error {
	for {
		if err := j.requestJoin(ctx, self); err != nil {
			return err
		}
		attempt, cancel := context.WithTimeout(ctx, firstViewTimeout)
		err := j.local.Views.Await(attempt, j.local.IsRegisteredIn)
		cancel()
		if err == nil {
			return nil
		}
		if ctx.Err() != nil {
			return fmt.Errorf("join: %w", err)
		}
	}
}

// PeerAddrs returns the addresses of other nodes that may have the directory.
func (j *Joiner) PeerAddrs() []string {
	seen := map[string]bool{j.net.Addr(): true, "": true}
	var addrs []string
	add := func(addr string) {
		if !seen[addr] {
			seen[addr] = true
			addrs = append(addrs, addr)
		}
	}
	view := j.local.LatestView()
	for i := range view.Nodes {
		if n := &view.Nodes[i]; n.Active() && n.Name != j.local.Name {
			add(cmp.Or(j.net.MovedAddr(n.Name), n.Address))
		}
	}
	if found := j.local.Config.Network.Found; found != nil {
		for _, addr := range found() {
			add(addr)
		}
	}
	for _, addr := range j.local.Config.Network.Seeds {
		add(addr)
	}
	return addrs
}

// VoterAddrs returns the addresses of the other nodes that vote in the directory.
func (j *Joiner) VoterAddrs() []string {
	var addrs []string
	_, voters := directoryVoters(j.local.Directory())
	for _, m := range voters {
		if m.Node != j.local.Name {
			addrs = append(addrs, cmp.Or(j.net.MovedAddr(m.Node), m.NodeAddress))
		}
	}
	return addrs
}

// requestJoin sends a join request to each known address in turn, until a node accepts it or
// refuses it for good, or ctx ends.
func (j *Joiner) requestJoin(ctx context.Context, self replica.Identity) error {
	for {
		var errs []error
		for _, addr := range j.PeerAddrs() {
			err := j.RequestJoinAt(ctx, addr, self)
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

// RequestJoinAt asks the node at addr to register this node, with self as its replica of the directory.
// On success, the Joiner stores the reply's list of the directory's voters.
// After an error, isFinalRefusal tells whether asking again could help.
func (j *Joiner) RequestJoinAt(ctx context.Context, addr string, self replica.Identity) error {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	req := j.joinRequest(self)
	body, who, err := j.net.CallNew(ctx, addr, uint8(wire.Join), req.Append(nil))
	if err != nil {
		return fmt.Errorf("join at %s: %w", addr, err)
	}
	if who.Incarnation == j.local.Incarnation {
		return fmt.Errorf("join at %s: it leads to this node itself: %w", addr, cloakroom.ErrUnavailable)
	}
	// An incarnation that the directory does not list may run from an old folder, so it must be compared first.
	if err := j.comparer.CheckAnswerer(who, addr); err != nil {
		return fmt.Errorf("join at %s: %w", who.Node, err)
	}
	var reply wire.JoinReply
	if err := reply.Decode(body); err != nil {
		return fmt.Errorf("join at %s: %w", addr, err)
	}
	if refused := refusalIn(&reply, who.Node); refused != nil {
		if reply.Reason != wire.NoReason { // remember the boot number that the next request must exceed, and a removal
			j.registeredBoot.Store(reply.Boot)
			j.removed.Store(reply.Reason == wire.NodeRemoved)
		}
		return refused
	}
	// The directory's group gets a new generation when it starts over. The voters of another one are of no use.
	if reply.Generation != j.groups.Dir.Generation.Load() {
		return fmt.Errorf("join at %s: %w: the directory is of generation %d",
			who.Node, cloakroom.ErrConflict, reply.Generation)
	}
	j.net.SetVoters(reply.Epoch, reply.Members)
	return nil
}

// joinRequest describes this node and its directory replica, self.
func (j *Joiner) joinRequest(self replica.Identity) wire.JoinRequest {
	return wire.JoinRequest{
		Node:        j.local.Name,
		Incarnation: j.local.Incarnation,
		Address:     j.net.Addr(),
		Zone:        j.local.Config.Network.Zone,
		API:         j.local.Config.Network.API,
		Boot:        j.local.Boot(),
		Replica:     wire.Identity{ID: self.ID, Address: self.Addr},
		Kept:        j.wasListed(self.ID),
	}
}

// MarkListed records that the directory has named id, this node's directory replica, as a member of its group.
func (j *Joiner) MarkListed(id string) { j.listedID.Store(&id) }

// wasListed reports whether the directory has ever listed the local directory replica id.
// A replica that was listed and then dropped must not be listed again.
func (j *Joiner) wasListed(id string) bool {
	if id == j.diskReplicaID {
		return true
	}
	listed := j.listedID.Load()
	return listed != nil && id == *listed
}

// LacksDirectory reports whether this node still has no log of the directory.
func (j *Joiner) LacksDirectory() bool {
	return j.noDirectoryLog.Load() && j.groups.DirState().Load().Epoch == 0
}

// Removed reports whether this node knows that it was removed.
func (j *Joiner) Removed() bool {
	if j.local.Alone() {
		return false
	}
	info, ok := j.local.Directory().Node(j.local.Name)
	listedAsRemoved := ok && info.State == directory.Removed
	return j.removed.Load() || j.local.Superseded() || listedAsRemoved
}

const (
	// joinTimeout limits one join request. Registering takes up to local.PingAttempts pings and a few commits.
	joinTimeout = 5 * time.Second
	// firstViewTimeout is how long a joiner waits for its first view before it repeats its request.
	firstViewTimeout = 3 * time.Second
	// joinRetryDelay is the pause between two passes over all seeds.
	joinRetryDelay = 100 * time.Millisecond
)
