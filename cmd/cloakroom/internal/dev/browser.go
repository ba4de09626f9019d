package dev

import (
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"cloakroom/internal/elements"
	"cloakroom/internal/ui/cli"
	"cloakroom/node"
)

// browserPorts are the browser listeners of a dev process, one for each node.
//
// [cluster] calls nodeStarted and nodeDied only for a slot that it has acquired, so calls
// for one node never overlap.
type browserPorts struct {
	ports []*browserPort // empty without --browser-listen
	tls   *tls.Config
	demo  http.Handler // nil unless the ports are on loopback

	serving sync.WaitGroup // the fallback servers
}

type browserPort struct {
	addr     string
	listener *sharedListener
	fallback *http.Server // serves the port while its node is dead
}

// listenForBrowsers opens n consecutive ports starting at addr, or none if addr is empty.
func listenForBrowsers(addr string, n int, conf *tls.Config) (*browserPorts, error) {
	b := &browserPorts{tls: conf}
	if addr == "" {
		return b, nil
	}
	addrs, err := consecutive(addr, n)
	if err != nil {
		return nil, cli.Usagef("--browser-listen: %w", err)
	}
	for _, addr := range addrs {
		listener, err := net.Listen("tcp", addr)
		if err != nil {
			b.close()
			return nil, fmt.Errorf("listen for browsers: %w (another address: --browser-listen 127.0.0.1:0)", err)
		}
		b.ports = append(b.ports, &browserPort{addr: listener.Addr().String(), listener: shareListener(listener)})
	}
	return b, nil
}

// urls returns the browser URL of each node.
func (b *browserPorts) urls() (urls []string) {
	for _, p := range b.ports {
		urls = append(urls, baseURL(p.addr, b.tls != nil))
	}
	return urls
}

// onLoopback reports whether there are ports, and only this machine can reach them.
func (b *browserPorts) onLoopback() bool {
	if len(b.ports) == 0 {
		return false
	}
	host, _, _ := net.SplitHostPort(b.ports[0].addr)
	return net.ParseIP(host).IsLoopback()
}

// nodeStarted lets n serve the port with index i.
func (b *browserPorts) nodeStarted(i int, n *node.Node) error {
	if i >= len(b.ports) {
		return nil
	}
	if err := n.ServeBrowsers(b.ports[i].listener.borrow(), node.Browser{TLS: b.tls, Demo: b.demo}); err != nil {
		return err
	}
	b.ports[i].stopFallback()
	return nil
}

// nodeDied starts the fallback server on the port with index i.
func (b *browserPorts) nodeDied(i int) {
	if i >= len(b.ports) {
		return
	}
	listener := b.ports[i].listener.borrow()
	if b.tls != nil {
		listener = tls.NewListener(listener, b.tls)
	}
	server := &http.Server{
		Handler: b.fallbackHandler(), ReadTimeout: 10 * time.Second,
		ErrorLog: slog.NewLogLogger(slog.DiscardHandler, slog.LevelError),
	}
	b.ports[i].fallback = server
	b.serving.Go(func() { _ = server.Serve(listener) }) // stopFallback ends it
}

// fallbackHandler serves the demo and its script, so that the printed address outlives
// its node. It drops every other request, as a crashed node would.
func (b *browserPorts) fallbackHandler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("/", func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	if b.demo != nil {
		mux.Handle("/demo", b.demo)
		mux.Handle("/demo/", b.demo)
		mux.HandleFunc("GET /cloakroom.js", func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "text/javascript; charset=utf-8")
			_, _ = w.Write([]byte(elements.Script())) // the browser may be gone
		})
	}
	return mux
}

func (p *browserPort) stopFallback() {
	if p.fallback != nil {
		p.fallback.Close() // a borrowed listener closes without error
		p.fallback = nil
	}
}

// close ends the fallback servers, and closes the ports.
func (b *browserPorts) close() {
	for _, p := range b.ports {
		p.stopFallback()
		p.listener.close()
	}
	b.serving.Wait()
}
