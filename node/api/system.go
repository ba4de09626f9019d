package api

import (
	"bytes"
	"net/http"

	"cloakroom/internal/httpspec"
	"cloakroom/internal/problem"
)

// sendJSON sends content with status 200. content must hold no values.
func (x *exchange) sendJSON(content []byte) error {
	return x.sendPlain(http.StatusOK, typeJSON, append(x.begin(), content...))
}

// schema serves GET /v1/schema.
func (x *exchange) schema() error {
	content, err := x.server.service.Schema(x.ctx, &x.req)
	if err != nil {
		return err
	}
	return x.sendJSON(content)
}

// setSchema serves PUT /v1/schema.
func (x *exchange) setSchema() error {
	if x.req.HasIfMatch {
		return malformed("header If-Match is not allowed for the schema, whose epoch is in the body")
	}
	if err := x.decoder.checkObject(x.req.Body); err != nil {
		return err
	}
	content, err := x.server.service.SetSchema(x.ctx, &x.req, x.req.Body)
	if err != nil {
		return err
	}
	return x.sendJSON(content)
}

// previewSchema serves POST /v1/schema/preview.
func (x *exchange) previewSchema() error {
	if err := x.decoder.checkObject(x.req.Body); err != nil {
		return err
	}
	content, err := x.server.service.PreviewSchema(x.ctx, &x.req, x.req.Body)
	if err != nil {
		return err
	}
	return x.sendJSON(content)
}

// keys serves GET /v1/keys.
func (x *exchange) keys() error {
	content, err := x.server.service.PublicKeys()
	if err != nil {
		return err
	}
	return x.sendJSON(content)
}

// status serves GET /v1/sys/status.
func (x *exchange) status() error {
	content, err := x.server.service.Status(x.ctx, &x.req)
	if err != nil {
		return err
	}
	return x.sendJSON(content)
}

// options serves OPTIONS. The Allow header is set already.
func (x *exchange) options() error { return x.send(http.StatusNoContent, nil, x.begin()) }

// problemPage serves GET /problems/{name}, where the type of a problem points.
func (x *exchange) problemPage() error {
	page := problem.Data.Page(httpspec.Path(x.r))
	if page == nil {
		return problem.ErrNoRoute
	}
	return x.sendPlain(http.StatusOK, typeText, append(x.begin(), page...))
}

// livez serves GET /livez: the process answers.
func (x *exchange) livez() error { return x.sendJSON([]byte(`{"live":true}`)) }

// readyz serves GET /readyz and /readyz?verbose.
func (x *exchange) readyz() error {
	content, err := x.server.service.Ready(httpspec.Verbose(x.r.URL.RawQuery))
	if err != nil {
		return err
	}
	if len(content) == 0 {
		content = []byte(`{"ready":true}`)
	}
	return x.sendJSON(content)
}

// metrics serves GET /metrics, if the service allows it.
func (x *exchange) metrics() error {
	handler, err := x.server.service.Metrics(x.ctx, &x.req)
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
