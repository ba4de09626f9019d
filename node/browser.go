package node

import (
	"crypto/tls"
	"net"
	"net/http"

	"cloakroom/internal/elements"
	"cloakroom/node/internal/api"
)

// Browser configures the browser listener.
type Browser struct {
	TLS  *tls.Config  // nil: the API server's configuration, if any
	Demo http.Handler // serves /demo and below; nil: there is none
}

// ServeBrowsers is like [Node.Serve] for the listener that accepts browser grants. That listener has
// its own limits on connections and requests, so a flood there does not use up those of the API server.
func (n *Node) ServeBrowsers(listener net.Listener, b Browser) error {
	if b.TLS == nil {
		b.TLS = n.apiTLS()
	}
	server, err := api.New(api.Config{
		Callers:  apiCallers{n},
		Monitor:  apiMonitor{n},
		Routes:   &n.routes,
		Pool:     n.memory.Pool(),
		Listener: listener,
		TLS:      b.TLS,
		Browser:  &api.Browser{Script: elements.Script(), Demo: b.Demo},
		Limits:   n.cfg.Limits,
		Files:    n.filesForListener,
		Logger:   n.cfg.Logger,
		Observe:  n.metrics.Observe,
		Counts:   &n.counts,
		Reads:    &n.local.Reads,
		Turns:    n.turns,
	})
	if err != nil {
		return err
	}
	n.browser.Store(serve(server))
	return nil
}
