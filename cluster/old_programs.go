package cluster

import "context"

// CheckSealedLevel asks the sealed node who, at addr, for its program's level. If that is too low, refusal tells the
// node what to do, and this node's [State] names it from then on.
func (c *Cluster) CheckSealedLevel(ctx context.Context, who Peer, addr string) (refusal string, _ error) {
	return c.dirClient.CheckSealedLevel(ctx, who, addr)
}

// TooOldText tells a node that its program lacks the cluster's level, and what to do. known is the highest level of
// that program, or nil if it has not said.
func (c *Cluster) TooOldText(known *uint32) string {
	return c.dirClient.TooOldText(c.Directory().Settings.Level, known)
}
