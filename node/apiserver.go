package node

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"slices"

	"cloakroom/internal/actions"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/subjects"
)

// Serve starts the API server on listener and returns immediately. The node takes ownership of the
// listener. Close stops the server. Serve fails if the server does not pass [api.SelfTest].
func (n *Node) Serve(listener net.Listener) error {
	cfg := api.Config{
		Callers:       apiCallers{n},
		Monitor:       apiMonitor{n},
		Routes:        &n.routes,
		Pool:          n.memory.Pool(),
		Listener:      listener,
		TLS:           n.apiTLS(),
		Limits:        n.cfg.Limits,
		Files:         n.filesForListener,
		Logger:        n.cfg.Logger,
		Fixed:         n.cfg.Fixed,
		Observe:       n.metrics.Observe,
		Counts:        &n.counts,
		Reads:         &n.local.Reads,
		Turns:         n.turns,
		PublicMetrics: n.publicMetrics,
		MayRebalance:  n.mayRebalance,
		ExchangeCode:  n.authorizer.Exchange,
	}
	if err := api.SelfTest(cfg); err != nil {
		return err
	}
	server, err := api.New(cfg)
	if err != nil {
		return err
	}
	n.server = serve(server)
	return nil
}

// runningServer is an api.Server whose Serve method runs in a goroutine.
type runningServer struct {
	*api.Server
	ended chan error // receives the result of Serve
}

func serve(server *api.Server) *runningServer {
	running := &runningServer{server, make(chan error, 1)}
	go func() { running.ended <- server.Serve() }() // Close ends the server and waits
	return running
}

// servers returns the API server and the browser server, if they were started.
func (n *Node) servers() []*runningServer {
	return slices.DeleteFunc([]*runningServer{n.server, n.browser.Load()}, func(s *runningServer) bool { return s == nil })
}

func (n *Node) apiTLS() *tls.Config {
	if n.cfg.OwnTLS {
		return n.membership.Certs.APITLS()
	}
	return n.cfg.TLS
}

// LimitCallers is like [Config.LimitCallers] for a running node.
func (n *Node) LimitCallers(connections, requests, streams, streamsPerPrincipal int) error {
	var cfg Config
	cfg.LimitCallers(connections, requests, streams, streamsPerPrincipal)
	for _, server := range n.servers() {
		if err := server.Limit(cfg.Limits); err != nil {
			return err
		}
	}
	return nil
}

// apiCallers implements [api.Callers]. It rejects every caller until the node has its keys and has filled its routes.
type apiCallers struct{ node *Node }

func (c apiCallers) Authenticate(token []byte, from string) (*access.Caller, error) {
	if err := c.node.checkServing(); err != nil {
		return nil, err
	}
	return c.node.unsealed.Load().subjects.Authenticate(token, from)
}

func (c apiCallers) OpenGrant(grant, origin []byte) (api.Holder, error) {
	if err := c.node.checkServing(); err != nil {
		return api.Holder{}, err
	}
	return c.node.unsealed.Load().subjects.OpenGrant(grant, origin)
}

func (c apiCallers) Refused(ctx context.Context, req *api.Request, call string, why error) error {
	return subjects.AuditRefusal(ctx, c.node.audit, req, call, why)
}

// apiMonitor implements [api.Monitor].
type apiMonitor struct{ node *Node }

func (m apiMonitor) Ready(verbose bool) ([]byte, error) { return m.node.monitor.Ready(verbose) }

func (m apiMonitor) PublicKeys() ([]byte, error) {
	if err := m.node.stage.Unsealed(); err != nil {
		return nil, err
	}
	return m.node.unsealed.Load().subjects.PublicKeys(), nil
}

func (m apiMonitor) Status(ctx context.Context, req *api.Request) ([]byte, error) {
	if err := m.node.unsealed.Load().subjects.Permit(ctx, req, actions.Status); err != nil {
		return nil, err
	}
	return m.node.monitor.Status()
}

func (m apiMonitor) Metrics(ctx context.Context, req *api.Request) (http.Handler, error) {
	if err := m.node.unsealed.Load().subjects.Permit(ctx, req, actions.Metrics); err != nil {
		return nil, err
	}
	return m.node.metrics, nil
}
