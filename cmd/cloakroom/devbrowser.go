package main

import (
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"sync"
	"time"

	"cloakroom/internal/elements"
	"cloakroom/node"
)

// browserPorts are the browser listeners of a dev process, one for each node.
//
// The process keeps each socket open for its whole life, and lends a duplicate to the node.
// A connection that arrives between two servers therefore waits and is not refused.
//
// The fleet calls nodeStarted and nodeDied only for a seat that it has claimed, so calls
// for one node never overlap.
type browserPorts struct {
	ports []*browserPort // empty without --browser-listen
	tls   *tls.Config
	demo  http.Handler // nil beyond loopback

	serving sync.WaitGroup // the fallback servers
}

type browserPort struct {
	addr   string
	socket *os.File

	fallback *http.Server // serves the port while its node is dead
}

// listenForBrowsers opens n ports from addr on, or none if addr is empty.
func listenForBrowsers(addr string, n int, conf *tls.Config) (*browserPorts, error) {
	b := &browserPorts{tls: conf}
	if addr == "" {
		return b, nil
	}
	addrs, err := consecutive(addr, n)
	if err != nil {
		return nil, usagef("--browser-listen: %w", err)
	}
	for _, addr := range addrs {
		port, err := openBrowserPort(addr)
		if err != nil {
			b.close()
			return nil, fmt.Errorf("listen for browsers: %w (another address: --browser-listen 127.0.0.1:0)", err)
		}
		b.ports = append(b.ports, port)
	}
	return b, nil
}

func openBrowserPort(addr string) (*browserPort, error) {
	listener, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, err
	}
	defer listener.Close() //nolint:errcheck // the duplicate keeps the socket open
	socket, err := listener.(*net.TCPListener).File()
	return &browserPort{addr: listener.Addr().String(), socket: socket}, err
}

// urls returns the address of each node for browsers.
func (b *browserPorts) urls() (urls []string) {
	for _, p := range b.ports {
		urls = append(urls, devURL(p.addr, b.tls != nil))
	}
	return urls
}

// nodeStarted lets n serve the port with index i.
func (b *browserPorts) nodeStarted(i int, n *node.Node) error {
	if i >= len(b.ports) {
		return nil
	}
	listener, err := net.FileListener(b.ports[i].socket)
	if err != nil {
		return fmt.Errorf("listen for browsers: %w", err)
	}
	if err := n.ServeBrowsers(listener, node.Browser{TLS: b.tls, Demo: b.demo}); err != nil {
		return errors.Join(err, listener.Close())
	}
	b.ports[i].stopFallback()
	return nil
}

// nodeDied starts the fallback server on the port with index i.
func (b *browserPorts) nodeDied(i int) error {
	if i >= len(b.ports) {
		return nil
	}
	listener, err := net.FileListener(b.ports[i].socket)
	if err != nil {
		return fmt.Errorf("listen for browsers: %w", err)
	}
	if b.tls != nil {
		listener = tls.NewListener(listener, b.tls)
	}
	server := &http.Server{
		Handler: b.fallbackHandler(), ReadTimeout: 10 * time.Second,
		ErrorLog: slog.NewLogLogger(slog.DiscardHandler, slog.LevelError),
	}
	b.ports[i].fallback = server
	b.serving.Go(func() { _ = server.Serve(listener) }) // stopFallback ends it
	return nil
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
			_, _ = w.Write([]byte(elements.Script)) // the browser may be gone
		})
	}
	return mux
}

func (p *browserPort) stopFallback() {
	if p.fallback != nil {
		p.fallback.Close() //nolint:errcheck // it only closes a duplicate of the socket
		p.fallback = nil
	}
}

// close ends the fallback servers, and gives the sockets up.
func (b *browserPorts) close() {
	for _, p := range b.ports {
		p.stopFallback()
		p.socket.Close() //nolint:errcheck // nothing was written to it
	}
	b.serving.Wait()
}
