package cluster

import (
	"context"

	"cloakroom"
	"cloakroom/cluster/wire"
)

// AskAudit sends an audit log query to another node, which passes it to [Config.Audit].
func (c *Cluster) AskAudit(ctx context.Context, node string, question []byte) ([]byte, error) {
	c.net.calls.count(wire.Audit)
	return c.net.Call(ctx, node, uint8(wire.Audit), question)
}

func (c *Cluster) serveAudit(ctx context.Context, question []byte) ([]byte, error) {
	if c.cfg.Audit == nil {
		return nil, cloakroom.ErrUnavailable
	}
	return c.cfg.Audit(ctx, question)
}
