package cluster

import "context"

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

// Deprecated: Use [Cluster.Responds].
func (c *Cluster) Speaks(ctx context.Context, node string) bool { return c.Responds(ctx, node) }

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
