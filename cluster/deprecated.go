package cluster

import (
	"context"

	"cloakroom"
	"cloakroom/cluster/directory"
)

// Deprecated: Use [Cluster.Repairing].
func (c *Cluster) Mending() bool { return c.Repairing() }

// Deprecated: Use [AnonymousClient].
type Knock = AnonymousClient

// Deprecated: Use [LeasedView].
type Shown = LeasedView

// Deprecated: Use [AnonymousCaller].
type Stranger = AnonymousCaller

// Deprecated: Use [Cluster.Incarnation].
func (c *Cluster) Life() string { return c.Incarnation() }

// Deprecated: Use [Cluster.ViewChanged].
func (c *Cluster) News() <-chan struct{} { return c.ViewChanged() }

// Deprecated: Use [Cluster.LeasedView].
func (c *Cluster) Shown() *LeasedView { return c.LeasedView() }

// Deprecated: Use [Cluster.Ping].
func (c *Cluster) Speaks(ctx context.Context, node string) bool { return c.Ping(ctx, node) }

// Deprecated: Use [Cluster.Ping].
func (c *Cluster) Responds(ctx context.Context, node string) bool { return c.Ping(ctx, node) }

// Deprecated: Use [Cluster.Identify].
func (c *Cluster) Reach(ctx context.Context, addr string) (Peer, error) { return c.Identify(ctx, addr) }

// Deprecated: Use [Cluster.Readiness].
func (c *Cluster) Ability(ctx context.Context, node string) (string, uint64) {
	return c.Readiness(ctx, node)
}

// Deprecated: Use [Cluster.AliveToAny].
func (c *Cluster) HeardByAny(node string) bool { return c.AliveToAny(node) }

// Deprecated: Use [Cluster.CanServe].
func (c *Cluster) Answers() bool { return c.CanServe() }

// Deprecated: Use [Open] and [Cluster.Enter].
func New(ctx context.Context, cfg Config) (*Cluster, error) {
	c, err := Open(cfg)
	if err != nil {
		return nil, err
	}
	if err := c.Enter(ctx); err != nil {
		c.shutdown(true)
		return nil, err
	}
	return c, nil
}

// Deprecated: Use [Cluster.CanStop].
func (c *Cluster) SafeToStop(node string) (safe bool, reasons []string) {
	safe, blockers := c.CanStop(node)
	return safe, blockerTexts(blockers)
}

// Deprecated: Use [Cluster.Lagging].
func (c *Cluster) Behind(ctx context.Context, node string) []string {
	return blockerTexts(c.Lagging(ctx, node))
}

func blockerTexts(blockers []Blocker) (texts []string) {
	for _, b := range blockers {
		texts = append(texts, b.String())
	}
	return texts
}

// WarnReplicaStopped is the kind of the [Warning] about a replica that has failed.
//
// Deprecated: The kinds are the codes of docs/reference/health.md, whose names never change.
const WarnReplicaStopped = "replica-stopped"

// Gate is the former name of [PeerHooks].
//
// Deprecated: Use PeerHooks.
type Gate = PeerHooks

// Claim is the former name of [Budgets.Debit].
//
// Deprecated: Use Debit.
func (b Budgets) Claim(ctx context.Context, debit directory.Debit) (directory.Allowance, error) {
	return b.Debit(ctx, debit)
}

// Deprecated: Use [Cluster.NodeFor].
func (c *Cluster) SourceNode(id cloakroom.ShardID) string {
	s, err := c.groups.Shard(id)
	if err != nil || c.local.Alone() {
		return ""
	}
	return c.net.Router.Source(s)
}

// Deprecated: Use [Cluster.NodeFor].
func (c *Cluster) ReplicaNode(id cloakroom.ShardID, try int) string {
	return c.NodeFor(id, Attempt{Try: try, OnlyShard: true})
}

// Deprecated: Use [Cluster.ReloadLostShards].
func (c *Cluster) Reload(ctx context.Context, file string, complete bool) error {
	return c.ReloadLostShards(ctx, Reload{File: file, Complete: complete})
}
