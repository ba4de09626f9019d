package membership

import (
	"context"
	"fmt"

	"cloakroom/cluster/cert"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/wire"
)

// holderOf returns the member that has the newcomer's name. taken is true only if that member has another TLS key and
// the join token with that hash is still valid, so that a used or expired token cannot replace a member.
func (s *JoinServer) holderOf(
	hash directory.Digest, newcomer *directory.NodeInfo,
) (holder directory.NodeInfo, taken bool) {
	view := s.node.Cluster.Directory()
	holder, there := view.Node(newcomer.Name)
	if !there || !holder.Joined() || holder.Key == newcomer.Key {
		return holder, false
	}
	return holder, s.tokenValid(view, hash)
}

// mayReplace decides whether a newcomer replaces a member without an operator. The newcomer may be
// that member, after the loss of its disk.
func (s *JoinServer) mayReplace(ctx context.Context, holder, newcomer *directory.NodeInfo) (wire.Verdict, string) {
	name := holder.Name
	_, answers := s.members.Probe(ctx, holder)
	if answers || name == s.node.Name {
		return wire.Taken, fmt.Sprintf("a node called %s is in the cluster, and runs at %s: "+
			"a different node needs a different name. To replace it, stop it and run: cloakroom nodes remove %s --dead",
			name, holder.Address, name)
	}
	taken := fmt.Sprintf("a node called %s is in the cluster, with another folder. ", name)
	const mount = "If this is that node, see that its disk is mounted. "
	safe, _ := s.node.Cluster.CanStop(name)
	switch {
	case !safe || s.node.Cluster.Stale(s.node.Cluster.LeasedView(), 0):
		return wire.NotNow, taken + mount +
			"The cluster cannot do without it now: start the other nodes, or see 'cloakroom recover'"
	case !s.node.Cluster.Directory().Settings.SinglePerson || holder.Address != newcomer.Address:
		// In a cluster with custodians, a join token alone must not remove a member.
		return wire.NotNow, taken + mount +
			"If that folder is lost, run this at another node, and the join goes on by itself: " +
			"cloakroom nodes remove " + name + " --dead"
	case s.node.Cluster.AliveToAny(name):
		return wire.NotNow, taken + "This node takes its place as soon as no node hears it any more"
	}
	return wire.Granted, ""
}

// replace removes a member as dead, so that a newcomer can have its name.
func (s *JoinServer) replace(ctx context.Context, holder, newcomer *directory.NodeInfo) error {
	fingerprint := cert.Fingerprint(newcomer.Key)
	if _, err := AuditVerdict(ctx, s.node, holder.Name, "node-replace", fingerprint, wire.Granted); err != nil {
		return err
	}
	if err := s.node.Cluster.Remove(ctx, holder.Name, true); err != nil {
		return err
	}
	s.node.Logger.Warn(
		"a node came back without its folder and joins anew. 'cloakroom health' says when its old disk can be wiped",
		"node", holder.Name)
	return nil
}
