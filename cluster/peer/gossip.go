package peer

import (
	"context"
	"fmt"
	"net"
)

// DialGossip opens a gossip connection to the registered incarnation of a node. The other side passes
// its end to [Config.Gossip]. The connection is a plain byte stream. Errors wrap [ErrUnreachable].
func (p *Port) DialGossip(ctx context.Context, node string) (net.Conn, error) {
	addr, registered, ok := p.cfg.Resolve(node)
	if !ok {
		return nil, fmt.Errorf("gossip with %s: %w: not registered", node, ErrUnreachable)
	}
	incarnation, err := parseIncarnation(registered)
	if err != nil {
		return nil, fmt.Errorf("gossip with %s: %w: %w", node, ErrUnreachable, err)
	}
	l, err := p.dial(ctx, addr, hello{kind: gossip, wantNode: node, wantIncarnation: incarnation})
	if err != nil {
		return nil, fmt.Errorf("gossip with %s: %w", node, err)
	}
	return &conn{link: l, local: virtual(p.cfg.Node), remote: virtual(node)}, nil
}

// serveGossip passes an accepted gossip connection to Config.Gossip.
func (p *Port) serveGossip(l *link) {
	p.cfg.Gossip(&conn{link: l, local: virtual(p.cfg.Node), remote: virtual(l.peer.Node)}, l.peer)
}
