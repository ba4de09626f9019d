package cluster

import (
	"context"
	"fmt"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/peer"
	"cloakroom/cluster/wire"
)

// admitter registers the nodes that ask to join or to come back.
type admitter struct {
	*groups
	tracker   *tracker
	comparer  *comparer
	router    *router
	dirClient *dirClient
	stale     func(*Shown, time.Duration) bool

	lostVoters lostVoters
}

// serveJoin takes a node into the cluster.
func (ad *admitter) serveJoin(ctx context.Context, from peer.Peer, body []byte) ([]byte, error) {
	var req wire.JoinRequest
	if err := req.Decode(body); err != nil {
		return nil, err
	}
	ctx, cancel := withReplyMargin(ctx)
	defer cancel()
	reply := wire.JoinReply{Generation: ad.dir.generation.Load()}
	err := ad.admitNode(ctx, from, &req)
	if isFinalRefusal(err) && ad.stale(ad.Shown(), 0) {
		// An old view must not send a node away for good.
		err = fmt.Errorf("as far as this node has heard, %v: %w", err, cloakroom.ErrUnavailable)
	}
	if err != nil {
		info, _ := ad.Directory().Node(req.Node)
		reply.Text, reply.Reason, reply.Boot = err.Error(), reasonOf(err), info.Boot
	} else {
		reply.Epoch, reply.Members = directoryVoters(ad.Directory())
	}
	reply.Code = wire.CodeOf(err)
	return reply.Append(nil), nil
}

// welcome registers a node and the replica of the directory that it brings.
// All of it can be asked again.
func (ad *admitter) admitNode(ctx context.Context, from peer.Peer, req *wire.JoinRequest) error {
	switch {
	case from.Node != req.Node || from.Life != req.Life:
		return fmt.Errorf("the request names another node than the certificate: %w", cloakroom.ErrMalformed)
	case req.Node == ad.cfg.Node:
		return fmt.Errorf("%s lives here: %w", req.Node, cloakroom.ErrConflict)
	}
	if err := ad.checkMajorityLost(req.Node, req.Replica.ID); err != nil {
		return err
	}
	if v, known := ad.comparer.verdictOn(from); ad.rolledBack() || known && v.refused && req.Kept {
		return errNotCompared
	}
	if m, _ := ad.dir.lead(); m == nil && !ad.isRegisteredIn(ad.Directory()) {
		return cloakroom.ErrStarting // nobody listens to this life yet: another node has to see to it
	}
	return ad.register(ctx, req, directory.Digest(from.Key))
}

// enrol registers a life of a node with that TLS key, and the replica of the
// directory that it brings.
func (ad *admitter) register(ctx context.Context, req *wire.JoinRequest, key directory.Digest) error {
	if req.Boot == 0 {
		key = directory.Digest{} // of one life only
	}
	if err := ad.dirClient.retryOnConflict(ctx, func() (*directory.Command, error) { return ad.nextNodeCommand(ctx, req, key) }); err != nil {
		return fmt.Errorf("register node: %w", err)
	}
	ad.tracker.recordJoin(req.Node, req.Life)
	if err := ad.checkReplicaNotDropped(ctx, req); err != nil {
		return fmt.Errorf("register directory replica: %w", err)
	}
	if err := ad.dirClient.retryOnConflict(ctx, func() (*directory.Command, error) { return ad.nextReplicaCommand(req) }); err != nil {
		return fmt.Errorf("register directory replica: %w", err)
	}
	return nil
}

// register returns the next command that registers a node, nil if it is
// registered. The life that holds the name keeps it as long as it answers.
func (ad *admitter) nextNodeCommand(ctx context.Context, req *wire.JoinRequest, key directory.Digest) (*directory.Command, error) {
	info, ok := ad.Directory().Node(req.Node)
	if ok && info.Life == req.Life {
		return nil, nil
	}
	switch {
	case !ok && !ad.cfg.Network.Gate.Unregistered:
		return nil, fmt.Errorf("no node called %s is registered, it needs a join token: %w", req.Node, cloakroom.ErrConflict)
	case info.State == directory.Removed:
		return nil, fmt.Errorf("%s needs a new join token: %w", req.Node, ErrRemoved)
	case info.Boot > 0 && req.Boot <= info.Boot:
		return nil, fmt.Errorf("start %d, and start %d is registered: %w", req.Boot, info.Boot, errRolledBack)
	case info.State == directory.Pending:
		return nil, fmt.Errorf("%s is pending, it must be admitted first: %w", req.Node, cloakroom.ErrDenied)
	case info.Seated() && req.Node != ad.cfg.Node && ad.router.answers(ctx, &info):
		return nil, fmt.Errorf("a node called %s lives at %s: %w", info.Name, info.Address, cloakroom.ErrConflict)
	}
	level := ad.Directory().Settings.Level
	if err := ad.dirClient.checkJoinerLevel(ctx, req.Node, req.Address, level); err != nil {
		return nil, err
	}
	return &directory.Command{PutNode: &directory.PutNode{Replaces: info.LastLife(), Level: level,
		Node: directory.NodeInfo{Name: req.Node, Life: req.Life, Address: req.Address, Zone: req.Zone,
			API: req.API, Key: key, Boot: req.Boot}}}, nil
}

// forgotten says that req's replica was listed and is no more: it must not come
// again. Where this node's view does not have it, which may be from before it
// was listed, the leader of the directory is asked, by a command that can change
// nothing: the group has changed since epoch 1.
func (ad *admitter) checkReplicaNotDropped(ctx context.Context, req *wire.JoinRequest) error {
	if _, _, ok := ad.Directory().Replica(req.Replica.ID); ok || !req.Kept {
		return nil
	}
	result, err := ad.dirClient.ProposeDirectory(ctx, &directory.Command{SetReplica: &directory.SetReplica{
		Group: directory.DirectoryGroup, ID: req.Replica.ID, State: directory.Voter, Seen: 1}})
	if err == nil && result.Code == directory.NotFound {
		return errReplicaLeft
	}
	return err
}

// enlist returns the next command that makes req's directory replica the one
// of its node, nil if it is.
func (ad *admitter) nextReplicaCommand(req *wire.JoinRequest) (*directory.Command, error) {
	view := ad.Directory()
	if _, r, ok := view.Replica(req.Replica.ID); ok && r.State == directory.Leaving {
		return nil, nil // it votes until the others have let it go: they may need it for that
	}
	for _, r := range view.Directory.Replicas {
		switch {
		case r.Node != req.Node || r.State == directory.Leaving:
		case r.ID == req.Replica.ID:
			return nil, nil
		default: // of a life or a replica that is over
			return &directory.Command{SetReplica: &directory.SetReplica{
				Group: directory.DirectoryGroup, ID: r.ID, State: directory.Leaving}}, nil
		}
	}
	return &directory.Command{AddReplica: &directory.AddReplica{Group: directory.DirectoryGroup, Seen: view.Epoch,
		Replica: directory.ReplicaInfo{ID: req.Replica.ID, Address: req.Replica.Address,
			Node: req.Node, Life: req.Life, State: directory.Preparing}}}, nil
}

// directoryVoters lists the living voters of the directory, for the book of
// another node, and says of which epoch they are.
func directoryVoters(view *directory.View) (epoch uint64, members []wire.Member) {
	for i := range view.Directory.Replicas {
		r := &view.Directory.Replicas[i]
		if n, ok := view.Node(r.Node); ok && view.Lives(r) && n.Seated() && r.State == directory.Voter && len(members) < wire.MaxMembers {
			members = append(members, wire.Member{ID: r.ID, Address: r.Address, Node: n.Name, Life: n.Life, NodeAddress: n.Address})
		}
	}
	return view.Epoch, members
}

// errMajorityLost says that the directory can't go on: too many of its logs are lost.
// Nobody may found it anew from what is left without being told so: it would
// forget rights that were taken away, and erasures.
var errMajorityLost = fmt.Errorf("a majority of the directory's voters came back without their logs, and it can't go on without them: "+
	"put the folder of one of these nodes back as it was when the node stopped, or stop them and go on with 'cloakroom recover': %w", cloakroom.ErrUnavailable)

// gone are the voters of the directory whose nodes came without them.
type lostVoters struct {
	mu     sync.Mutex
	ids    map[string]bool
	logged bool
}

// forsaken returns errMajorityLost, and logs it once, if so many nodes have asked to be
// taken in with another replica of the directory than they had, while it has no
// leader, that those left are no majority.
func (ad *admitter) checkMajorityLost(node, replica string) error {
	g := &ad.lostVoters
	g.mu.Lock()
	defer g.mu.Unlock()
	if _, led := ad.dir.leader(); led {
		g.ids, g.logged = nil, false
		return nil
	}
	if g.ids == nil {
		g.ids = make(map[string]bool)
	}
	info, _ := ad.latestView().Group(directory.DirectoryGroup)
	voters, left := 0, 0
	for i := range info.Replicas {
		r := &info.Replicas[i]
		if r.State != directory.Voter {
			continue
		}
		if r.Node == node {
			g.ids[r.ID] = r.ID != replica
		}
		if voters++; !g.ids[r.ID] {
			left++
		}
	}
	if voters == 0 || left > voters/2 {
		return nil
	}
	if !g.logged {
		g.logged = true
		ad.cfg.Logger.Error("the cluster's metadata (the directory) has lost its majority", "error", errMajorityLost, "voters", voters, "left", left)
	}
	return errMajorityLost
}
