package api

import (
	"bytes"
	"context"
	"net/http"

	"cloakroom/internal/httpspec"
	"cloakroom/internal/problem"
)

// Monitor describes the node. It must work before the node has its keys. Documents are JSON.
type Monitor interface {
	// Ready reports whether this node can answer. body is for /readyz?verbose, and may be nil.
	// err is ErrSealed, ErrStarting, ...
	Ready(verbose bool) (body []byte, err error)
	// PublicKeys returns the public signing keys, present and past. A node without its keys returns an error.
	PublicKeys() ([]byte, error)
	// Status returns the operator's view of the node.
	Status(ctx context.Context, req *Request) ([]byte, error)
	// Metrics returns a handler for the node's metrics, or [cloakroom.ErrDenied] if req.Caller may not see them.
	Metrics(ctx context.Context, req *Request) (http.Handler, error)
}

// sendJSON sends content with status 200. content must hold no values.
func (x *exchange) sendJSON(content []byte) error {
	return x.sendPlain(http.StatusOK, typeJSON, append(x.begin(), content...))
}

// handleKeys serves GET /v1/keys.
func handleKeys(x *exchange) error {
	content, err := x.server.monitor.PublicKeys()
	if err != nil {
		return err
	}
	return x.sendJSON(content)
}

// handleStatus serves GET /v1/sys/status.
func handleStatus(x *exchange) error {
	content, err := x.server.monitor.Status(x.ctx, &x.req)
	if err != nil {
		return err
	}
	return x.sendJSON(content)
}

// handleOptions serves OPTIONS. The Allow header is set already.
func handleOptions(x *exchange) error { return x.send(http.StatusNoContent, nil, x.begin()) }

// handleProblemPage serves GET /problems/{name}, where the type of a problem points.
func handleProblemPage(x *exchange) error {
	page := problem.Data.Page(httpspec.Path(x.r))
	if page == nil {
		return problem.ErrNoRoute
	}
	return x.sendPlain(http.StatusOK, typeText, append(x.begin(), page...))
}

const liveReply = `{"live":true}`

// handleLivez serves GET /livez: the process answers.
func handleLivez(x *exchange) error { return x.sendJSON([]byte(liveReply)) }

// handleReadyz serves GET /readyz and /readyz?verbose.
func handleReadyz(x *exchange) error {
	content, err := x.server.monitor.Ready(httpspec.Verbose(x.r.URL.RawQuery))
	if err != nil {
		return err
	}
	if len(content) == 0 {
		content = []byte(`{"ready":true}`)
	}
	return x.sendJSON(content)
}

// handleMetrics serves GET /metrics, if the service allows it.
func handleMetrics(x *exchange) error {
	handler, err := x.server.monitor.Metrics(x.ctx, &x.req)
	if err != nil {
		return err
	}
	return x.sendPage(handler)
}

// publicMetricsOr answers a refused scrape with the public metrics, if the node offers them.
// Otherwise it returns the refusal.
func (x *exchange) publicMetricsOr(refusal error) error {
	if x.call == metricsResource.get && x.server.publicMetrics != nil {
		if page := x.server.publicMetrics(refusal); page != nil {
			return x.sendPage(page)
		}
	}
	return refusal
}

func (x *exchange) sendPage(handler http.Handler) error {
	page := capture{header: make(http.Header), status: http.StatusOK}
	handler.ServeHTTP(&page, x.r)
	contentType := page.header["Content-Type"]
	if contentType == nil {
		contentType = typeText
	}
	if encoding := page.header["Content-Encoding"]; encoding != nil {
		x.header()["Content-Encoding"] = encoding
	}
	return x.sendPlain(page.status, contentType, append(x.begin(), page.body.Bytes()...))
}

// capture records the response of another handler, so that it can be sent through [exchange.send].
type capture struct {
	header http.Header
	status int
	body   bytes.Buffer
}

func (c *capture) Header() http.Header         { return c.header }
func (c *capture) WriteHeader(status int)      { c.status = status }
func (c *capture) Write(p []byte) (int, error) { return c.body.Write(p) }
