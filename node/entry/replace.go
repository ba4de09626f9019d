package entry

import (
	"context"
	"fmt"

	"cloakroom/cluster/cert"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/wire"
)

// holderOf returns the member that has the newcomer's name. taken reports whether that member has
// another TLS key, and the join token with that hash is still valid.
func (d *Door) holderOf(hash directory.Digest, newcomer *directory.NodeInfo) (holder directory.NodeInfo, taken bool) {
	view := d.cluster.Directory()
	token, _ := view.JoinToken(hash)
	holder, there := view.Node(newcomer.Name)
	return holder, there && holder.Joined() && holder.Key != newcomer.Key && token.UsedBy == "" && token.Expires > d.cluster.Now().UnixMilli()
}

// mayReplace decides whether a newcomer replaces a member without an operator. The newcomer may be
// that member, after the loss of its disk.
func (d *Door) mayReplace(ctx context.Context, holder, newcomer *directory.NodeInfo) (wire.Verdict, string) {
	name := holder.Name
	if _, there := d.listener(ctx, holder); there || name == d.cfg.Name {
		return wire.Taken, fmt.Sprintf("a node called %s is in the cluster, and runs at %s: a different node needs a different name. To replace it, stop it and run: cloakroom nodes remove %s --dead", name, holder.Address, name)
	}
	taken := fmt.Sprintf("a node called %s is in the cluster, with another folder. ", name)
	const mount = "If this is that node, see that its disk is mounted. "
	switch safe, _ := d.cluster.SafeToStop(name); {
	case !safe || d.cluster.Stale(d.cluster.LeasedView(), 0):
		return wire.NotNow, taken + mount + "The cluster cannot do without it now: start the other nodes, or see 'cloakroom recover'"
	case !d.cluster.Directory().Settings.SinglePerson || holder.Address != newcomer.Address:
		// With custodians, a join token alone must not remove a member.
		return wire.NotNow, taken + mount + "If that folder is lost, run this at another node, and the join goes on by itself: cloakroom nodes remove " + name + " --dead"
	case d.cluster.HeardByAny(name):
		return wire.NotNow, taken + "This node takes its place as soon as no node hears it any more"
	}
	return wire.Granted, ""
}

// replace removes a member as dead, so that a newcomer can have its name.
func (d *Door) replace(ctx context.Context, holder, newcomer *directory.NodeInfo) error {
	if _, err := d.auditVerdict(ctx, holder.Name, "node-replace", cert.Fingerprint(newcomer.Key), wire.Granted); err != nil {
		return err
	}
	if err := d.cluster.Remove(ctx, holder.Name, true); err != nil {
		return err
	}
	d.cfg.Logger.Warn("a node came back without its folder and joins anew. 'cloakroom health' says when its old disk can be wiped", "node", holder.Name)
	return nil
}
