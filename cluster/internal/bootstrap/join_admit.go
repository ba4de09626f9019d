package bootstrap

import (
	"context"
	"fmt"
	"sync"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/dirclient"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/internal/network"
	"cloakroom/cluster/internal/replicas"
	"cloakroom/cluster/peer"
	"cloakroom/cluster/wire"
)

// Admitter registers the nodes that ask to join or to return.
type Admitter struct {
	local     *local.Node
	groups    *groups.Table
	comparer  *Comparer
	net       *network.Network
	dirClient *dirclient.Client
	stale     func() bool
	catchUp   func() bool

	lostVoters lostVoters
}

// ServeJoin answers a join request.
func (ad *Admitter) ServeJoin(ctx context.Context, from peer.Peer, body []byte) ([]byte, error) {
	var req wire.JoinRequest
	if err := req.Decode(body); err != nil {
		return nil, err
	}
	ctx, cancel := local.WithReplyMargin(ctx)
	defer cancel()
	reply := wire.JoinReply{Generation: ad.groups.Dir.Generation.Load()}
	upToDate := ad.isMember(req.Node) || ad.catchUp()
	err := ad.admitNode(ctx, from, &req)
	if wire.CodeOf(err) == wire.Refused && (!upToDate || ad.stale()) {
		// This node's view may be out of date, so make the refusal one after which the joiner retries.
		err = fmt.Errorf("as far as this node has heard, %v: %w", err, cloakroom.ErrUnavailable)
	}
	view := ad.local.Directory()
	if err != nil {
		info, _ := view.Node(req.Node)
		reply.Text = withoutSentinels(err.Error())
		reply.Reason = reasonOf(err)
		reply.Boot = info.Boot
		reply.Epoch = view.Epoch // without it, a node of 0.12.0 doubts the refusal
	} else {
		reply.Epoch, reply.Members = directoryVoters(view)
	}
	reply.Code = wire.CodeOf(err)
	return reply.Append(nil), nil
}

// isMember reports whether this node's view lets a node register an incarnation. If not, the view may only lack the
// node's join or admission.
func (ad *Admitter) isMember(node string) bool {
	info, ok := ad.local.Directory().Node(node)
	if !ok {
		return ad.local.Config.Network.Hooks.Unregistered
	}
	return info.Joined()
}

// admitNode checks a join request, and registers the node and its directory replica. It is idempotent.
func (ad *Admitter) admitNode(ctx context.Context, from peer.Peer, req *wire.JoinRequest) error {
	switch {
	case from.Node != req.Node || from.Incarnation != req.Incarnation:
		return fmt.Errorf("the request names another node than the certificate: %w", cloakroom.ErrMalformed)
	case req.Node == ad.local.Name:
		return fmt.Errorf("%s lives here: %w", req.Node, cloakroom.ErrConflict)
	}
	if err := ad.checkMajorityLost(req.Node, req.Replica.ID); err != nil {
		return err
	}
	if err := ad.comparer.CheckJoiner(from, req.Kept); err != nil {
		return err
	}
	leading, _ := ad.groups.Dir.Lead()
	if leading == nil && !ad.local.IsRegisteredIn(ad.local.Directory()) {
		// The other nodes do not accept this incarnation yet, so the joiner must ask one of them.
		return cloakroom.ErrStarting
	}
	return ad.register(ctx, req, directory.Digest(from.Key))
}

// register registers an incarnation of a node with its TLS key, and then its directory replica.
func (ad *Admitter) register(ctx context.Context, req *wire.JoinRequest, key directory.Digest) error {
	if req.Boot == 0 {
		key = directory.Digest{} // a node without a folder has a new key in each incarnation
	}
	nodeCommand := func() (*directory.Command, error) { return ad.nextNodeCommand(ctx, req, key) }
	if err := ad.dirClient.RetryOnConflict(ctx, nodeCommand); err != nil {
		return fmt.Errorf("register node: %w", err)
	}
	ad.net.Tracker.RecordJoin(req.Node, req.Incarnation)
	if err := ad.checkReplicaNotDropped(ctx, req); err != nil {
		return fmt.Errorf("register directory replica: %w", err)
	}
	replicaCommand := func() (*directory.Command, error) { return ad.nextReplicaCommand(req) }
	if err := ad.dirClient.RetryOnConflict(ctx, replicaCommand); err != nil {
		return fmt.Errorf("register directory replica: %w", err)
	}
	return nil
}

// nextNodeCommand returns the command that registers the node, or nil if it is registered. It refuses a new
// incarnation while the registered one still answers pings.
func (ad *Admitter) nextNodeCommand(
	ctx context.Context, req *wire.JoinRequest, key directory.Digest,
) (*directory.Command, error) {
	info, ok := ad.local.Directory().Node(req.Node)
	if ok && info.Incarnation == req.Incarnation {
		return nil, nil
	}
	switch {
	case !ok && !ad.local.Config.Network.Hooks.Unregistered:
		return nil, fmt.Errorf("no node called %s is registered, it needs a join token: %w",
			req.Node, cloakroom.ErrConflict)
	case info.State == directory.Removed:
		return nil, fmt.Errorf("%s needs a new join token: %w", req.Node, ErrRemoved)
	case info.Boot > 0 && req.Boot <= info.Boot:
		return nil, fmt.Errorf("start %d, and start %d is registered: %w", req.Boot, info.Boot, errRolledBack)
	case info.State == directory.Pending:
		return nil, fmt.Errorf("%s is pending, it must be admitted first: %w", req.Node, cloakroom.ErrDenied)
	case info.Active() && req.Node != ad.local.Name && ad.net.PingAddress(ctx, &info):
		return nil, fmt.Errorf("a node called %s lives at %s: %w", info.Name, info.Address, cloakroom.ErrConflict)
	case ad.local.Directory().RoomInDirectory(req.Node) == 0:
		// A registered incarnation that cannot run would keep the level from being raised.
		return nil, fmt.Errorf("%s: %w", ad.local.Directory().NoRoomText(), cloakroom.ErrConflict)
	}
	level := ad.local.Directory().Settings.Level
	if err := ad.dirClient.CheckJoinerLevel(ctx, req.Node, req.Address, level); err != nil {
		return nil, err
	}
	node := directory.NodeInfo{
		Name:        req.Node,
		Incarnation: req.Incarnation,
		Address:     req.Address,
		Zone:        req.Zone,
		API:         req.API,
		Key:         key,
		Boot:        req.Boot,
	}
	put := &directory.PutNode{Node: node, Replaces: info.LastIncarnation(), Level: level}
	return &directory.Command{PutNode: put}, nil
}

// checkReplicaNotDropped returns replicas.ErrReplicaLeft if the directory once listed req's replica and has dropped
// it. This node's view may be too old to tell, so it sends the leader a SetReplica command only to see whether the
// result is NotFound. That command changes nothing: it is conditional on epoch 1 (Seen), and the group has changed
// since.
func (ad *Admitter) checkReplicaNotDropped(ctx context.Context, req *wire.JoinRequest) error {
	if _, _, ok := ad.local.Directory().Replica(req.Replica.ID); ok || !req.Kept {
		return nil
	}
	probe := &directory.SetReplica{Group: directory.DirectoryGroup, ID: req.Replica.ID, State: directory.Voter, Seen: 1}
	result, err := ad.dirClient.ProposeDirectory(ctx, &directory.Command{SetReplica: probe})
	if err == nil && result.Code == directory.NotFound {
		return replicas.ErrReplicaLeft
	}
	return err
}

// nextReplicaCommand returns the next command that makes req's replica the node's only directory
// replica, or nil if none is needed.
func (ad *Admitter) nextReplicaCommand(req *wire.JoinRequest) (*directory.Command, error) {
	view := ad.local.Directory()
	if _, r, ok := view.Replica(req.Replica.ID); ok && r.State == directory.Leaving {
		return nil, nil // the replica votes until it is removed, since the removal may need its vote
	}
	for _, r := range view.Directory.Replicas {
		if r.Node != req.Node || r.State == directory.Leaving {
			continue
		}
		if r.ID == req.Replica.ID {
			return nil, nil
		}
		// r is an earlier replica of that node.
		leave := &directory.SetReplica{Group: directory.DirectoryGroup, ID: r.ID, State: directory.Leaving}
		return &directory.Command{SetReplica: leave}, nil
	}
	replica := directory.ReplicaInfo{
		ID:          req.Replica.ID,
		Address:     req.Replica.Address,
		Node:        req.Node,
		Incarnation: req.Incarnation,
		State:       directory.Preparing,
	}
	add := &directory.AddReplica{Group: directory.DirectoryGroup, Seen: view.Epoch, Replica: replica}
	return &directory.Command{AddReplica: add}, nil
}

// directoryVoters returns the view's epoch and the directory's live voters, for a voterList.
func directoryVoters(view *directory.View) (epoch uint64, members []wire.Member) {
	for i := range view.Directory.Replicas {
		r := &view.Directory.Replicas[i]
		n, ok := view.Node(r.Node)
		live := ok && view.LogSurvives(r) && n.Active()
		if live && r.State == directory.Voter && len(members) < wire.MaxMembers {
			members = append(members, wire.Member{
				ID:          r.ID,
				Address:     r.Address,
				Node:        n.Name,
				Incarnation: n.Incarnation,
				NodeAddress: n.Address,
			})
		}
	}
	return view.Epoch, members
}

// errMajorityLost means that too many of the directory's logs are lost. Only an operator may
// restart it from the remaining ones, because it could forget revocations and erasures.
var errMajorityLost = fmt.Errorf("a majority of the directory's voters came back without their logs, "+
	"and it can't go on without them: put the folder of one of these nodes back as it was when the node stopped, "+
	"or stop them and go on with 'cloakroom recover': %w", cloakroom.ErrUnavailable)

// lostVoters records the directory's voters that are lost because their nodes came back with a different replica.
type lostVoters struct {
	mu     sync.Mutex
	ids    map[string]bool
	logged bool
}

// checkMajorityLost records that node asks to join with that directory replica. It returns
// errMajorityLost, and logs it once, if the directory has no leader and so many nodes have
// returned with a new replica that the remaining voters are no majority.
func (ad *Admitter) checkMajorityLost(node, replica string) error {
	lost := &ad.lostVoters
	lost.mu.Lock()
	defer lost.mu.Unlock()
	if _, hasLeader := ad.groups.Dir.Leader(); hasLeader {
		lost.ids = nil
		lost.logged = false
		return nil
	}
	if lost.ids == nil {
		lost.ids = make(map[string]bool)
	}
	info, _ := ad.local.LatestView().Group(directory.DirectoryGroup)
	var voters, left int
	for i := range info.Replicas {
		r := &info.Replicas[i]
		if r.State != directory.Voter {
			continue
		}
		if r.Node == node {
			lost.ids[r.ID] = r.ID != replica
		}
		voters++
		if !lost.ids[r.ID] {
			left++
		}
	}
	if voters == 0 || left > voters/2 {
		return nil
	}
	if !lost.logged {
		lost.logged = true
		ad.local.Logger.Error("the cluster's metadata (the directory) has lost its majority",
			"error", errMajorityLost, "voters", voters, "left", left)
	}
	return errMajorityLost
}
