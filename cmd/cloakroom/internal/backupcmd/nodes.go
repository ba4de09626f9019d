package backupcmd

import (
	"context"
	"strings"

	"cloakroom/client"
	"cloakroom/internal/connect"
)

// nodes calls one of the nodes in --addr at a time.
type nodes struct {
	// Each node has two clients, because the public status is refused to a token that may only take backups.
	withToken, public []*client.Client
	at                int
}

// withNodes fills s.nodes from --addr, calls run, and closes the clients.
func (s *saver) withNodes(ctx context.Context, dialer connect.Dialer, run func() error) (err error) {
	var token client.Token
	if dialer.TokenFile != "" {
		if token, err = s.env.ReadToken(dialer.TokenFile); err != nil {
			return err
		}
	}
	n := &s.nodes
	for addr := range strings.SplitSeq(dialer.Addr, ",") {
		dialer.Addr = strings.TrimSpace(addr)
		server, err := dialer.OperatorFor(ctx, token)
		if err != nil {
			return err
		}
		defer server.Close()
		public, err := dialer.OperatorFor(ctx, client.Token{})
		if err != nil {
			return err
		}
		defer public.Close()
		n.withToken, n.public = append(n.withToken, server), append(n.public, public)
	}
	return dialer.ExplainNoRoute(ctx, run())
}

func (n *nodes) server() *client.Client { return n.withToken[n.at] }

func (n *nodes) status(ctx context.Context) (client.Public, error) {
	return n.public[n.at].PublicStatus(ctx)
}

// try calls save with each node in turn until it succeeds, beginning with the last node that did.
func (n *nodes) try(ctx context.Context, save func(context.Context, *client.Client) (*description, error)) (d *description, err error) {
	for range n.withToken {
		if d, err = save(ctx, n.server()); err == nil || ctx.Err() != nil {
			break
		}
		n.at = (n.at + 1) % len(n.withToken)
	}
	return d, err
}
