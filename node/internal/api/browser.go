package api

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"maps"
	"net/http"
	"strings"
	"sync/atomic"

	"cloakroom"
	"cloakroom/internal/httpspec"
	"cloakroom/node/internal/access"
	"cloakroom/securemem"
)

// Browser makes a server the browser listener. It then takes browser grants in place of
// tokens, and has only the resources of this file.
type Browser struct {
	Script string       // served at /cloakroom.js
	Demo   http.Handler // serves /demo and below; nil: there is none
}

// Holders serves the calls that carry a browser grant.
type Holders interface {
	// AdmitGrant counts one request against the limit of a caller that [Callers.OpenGrant] returned.
	AdmitGrant(caller *access.Caller) error
	// CloseGrant wipes such a caller.
	CloseGrant(caller *access.Caller)
	// ResolveGranted is [Reader.Resolve] for exactly the people of the grant.
	ResolveGranted(ctx context.Context, req *Request, q *Query, reply *ResolveReply) error
	// WriteGranted stores a form. With put, the grant must be for a new person.
	WriteGranted(ctx context.Context, req *WriteRequest, id cloakroom.Pseudonym, d *Deposit, put bool) (Deposited, error)
}

// Holder is the browser that has sent a grant.
type Holder struct {
	Caller    *access.Caller // nil: the grant is not valid
	ForOrigin bool           // this cluster made the grant for the page's origin, so the page may see the answer
	MaxBody   int
	Creates   bool // the grant is for a new person
}

// browser is the state of a browser listener.
type browser struct {
	script   *cachedScript
	demo     http.Handler
	maxBytes int64        // bytes of guarded memory that bodies and answers may take, so that slow browsers leave the API the rest
	bytes    atomic.Int64 // bytes of maxBytes in use
}

// maxDemoBody bounds the body of a request to /demo.
const maxDemoBody = 16 << 10

var (
	preflightCall    = call{name: "browser-preflight", serve: handlePreflight, public: true}
	browserWriteCall = call{name: "browser-write", people: writes, serve: handleWriteGranted, body: MaxSubjectBody, write: true}
	demoCall         = call{name: "demo", serve: handleDemo, public: true, query: true, write: true, body: maxDemoBody}

	browserResolveResource = resource{options: &preflightCall, post: &call{name: "browser-resolve", people: reads, serve: handleResolve, body: MaxResolveBytes}}
	browserSubjectResource = resource{options: &preflightCall, put: &browserWriteCall, patch: &browserWriteCall}
	scriptResource         = reader(&call{name: "browser-script", serve: handleScript, public: true, query: true})
	demoResource           = resource{get: &demoCall, post: &demoCall}
)

func (x *exchange) findBrowserResource(path string) *resource {
	id, isSubject := strings.CutPrefix(path, "/v1/subjects/")
	switch {
	case path == "/v1/resolve":
		return &browserResolveResource
	case isSubject && len(id) == cloakroom.PseudonymTextLen:
		x.id = id
		return &browserSubjectResource
	case path == "/cloakroom.js":
		return &scriptResource
	case path == "/readyz" && x.r.URL.RawQuery == "": // the verbose answer is for operators
		return &readyzResource
	case x.server.browser.demo != nil && (path == "/demo" || strings.HasPrefix(path, "/demo/")):
		return &demoResource
	}
	return nil
}

// Header values of CORS. No answer allows credentials or every origin.
var (
	varyOrigin     = []string{"Origin"}
	allowedHeaders = []string{"Authorization, Content-Type"}
	exposedHeaders = []string{"Retry-After"}
	preflightAge   = []string{"7200"} // the most that Chromium keeps
	noSniff        = []string{"nosniff"}
)

var errNoOrigin = cloakroom.Because(cloakroom.ErrDenied, "the request needs the header Origin, with the origin of a page")

// allowOrigin lets the page that sent the request see the answer. Its origin must be valid.
func (x *exchange) allowOrigin() {
	h := x.header()
	h["Access-Control-Allow-Origin"], h["Access-Control-Expose-Headers"], h["Vary"] = x.r.Header["Origin"], exposedHeaders, varyOrigin
}

func (x *exchange) hasOrigin() bool {
	origin, _, _ := single(x.r.Header, "Origin")
	return httpspec.ValidOrigin(origin)
}

// handlePreflight answers a CORS preflight for any origin, because a preflight carries no browser grant. The origin of the
// request that follows is checked against the origin in its grant.
func handlePreflight(x *exchange) error {
	if !x.hasOrigin() {
		return errNoOrigin
	}
	x.allowOrigin()
	h, methods := x.header(), "POST"
	if x.id != "" {
		methods = "PUT, PATCH"
	}
	h.Set("Access-Control-Allow-Methods", methods)
	h["Access-Control-Allow-Headers"], h["Access-Control-Max-Age"] = allowedHeaders, preflightAge
	return x.send(http.StatusNoContent, nil, x.begin())
}

// authenticateGrant is [exchange.authenticate] at the browser listener.
func (x *exchange) authenticateGrant(grant []byte) error {
	origin, _, _ := single(x.r.Header, "Origin")
	holder, err := x.server.callers.OpenGrant(grant, bytesOf(origin))
	if holder.ForOrigin {
		x.allowOrigin()
	}
	first := x.req.Caller == nil
	if holder.Caller != nil {
		x.closeGrant()
		x.req.Caller, x.holder = holder.Caller, holder
	}
	if err == nil && first {
		err = x.server.routes.Holders.AdmitGrant(holder.Caller)
	}
	return err
}

func (x *exchange) closeGrant() {
	if x.holder.Caller != nil {
		x.server.routes.Holders.CloseGrant(x.holder.Caller)
	}
}

// smallBytes is the size up to which a request or an answer counts as that of an ordinary page; see [exchange.reserve].
const smallBytes = 16 << 10

// reserve charges n bytes to the browsers' share of guarded memory, which a browser can tie up by sending or reading slowly. A
// large request is refused once half of the share is used, so that it cannot shut out ordinary pages. But a request of any size
// is accepted while all others together use at most an eighth.
func (x *exchange) reserve(n int64) error {
	b := x.server.browser
	x.reserved += n
	total, limit := b.bytes.Add(n), b.maxBytes
	if n > smallBytes {
		limit /= 2
	}
	if total > limit && total-x.reserved > b.maxBytes/8 {
		return cloakroom.ErrOverloaded
	}
	return nil
}

// readBrowserBody is [exchange.readBody] within the limits of a grant, and of all browsers.
func (x *exchange) readBrowserBody(limit int) ([]byte, error) {
	limit = min(limit, cmp.Or(x.holder.MaxBody, limit))
	size := int64(limit)
	if x.r.ContentLength >= 0 {
		size = min(size, x.r.ContentLength)
	}
	if err := x.reserve(size); err != nil {
		return nil, err
	}
	return x.readBody(limit)
}

// handleWriteGranted serves PATCH and PUT /v1/subjects/{id}.
func handleWriteGranted(x *exchange) error {
	id, err := cloakroom.ParsePseudonym(bytesOf(x.id))
	if err != nil {
		return err
	}
	securemem.Do(func() { err = x.decoder.patch(x.req.Body, &x.subject) })
	if err != nil {
		return err
	}
	if x.holder.Creates {
		dropNulls(&x.subject)
	}
	if mergesObjects(x.r.Header, x.subject.Fields) {
		return errMergesObjects
	}
	done, err := x.server.routes.Holders.WriteGranted(x.ctx, &x.write, id, &x.subject, x.r.Method == http.MethodPut)
	if err != nil {
		return err
	}
	return x.sendDeposited(done.status(), &done)
}

// handleDemo passes a request to the demo's handler, and its whole answer back.
func handleDemo(x *exchange) error {
	r := *x.r
	r.Body = http.NoBody
	if x.r.ContentLength != 0 {
		body, err := x.readBrowserBody(maxDemoBody)
		if err != nil {
			return err
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
	}
	page := capture{header: make(http.Header), status: http.StatusOK}
	x.server.browser.demo.ServeHTTP(&page, &r)
	maps.Copy(x.header(), page.header)
	contentType := page.header["Content-Type"]
	if contentType == nil && page.status != http.StatusNoContent && page.status != http.StatusNotModified {
		contentType = []string{http.DetectContentType(page.body.Bytes())}
	}
	return x.sendPlain(page.status, contentType, append(x.begin(), page.body.Bytes()...))
}
