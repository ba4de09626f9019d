package api

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"

	"cloakroom"
	"cloakroom/internal/httpspec"
	"cloakroom/internal/problem"
)

// Routes holds the services behind the routes that need the node's keys. Every field is required. Each type is
// declared beside the handlers that call it.
//
// Every []byte in a request points into guarded memory or a header, and is valid only during the call. To keep one, a
// service must copy it into guarded memory. The ctx of Get and Resolve may be reused for another request, unless its
// Done method was called.
//
// Errors are the sentinels of package cloakroom, which may be wrapped. An error with a method RetryAfter()
// time.Duration sets the Retry-After header. Any other error is logged, and the caller sees "internal error".
type Routes struct {
	Reader  Reader
	Search  SearchFunc
	Arrange ArrangeFunc
	Events  EventsFunc

	Writer   Writer
	Claim    ClaimFunc
	Check    CheckFunc
	Sources  Sources
	TieBatch TieBatchFunc

	Eraser      Eraser
	Scheduler   ErasureScheduler
	Rights      Rights
	BlockSource BlockSourceFunc
	Duplicates  DuplicatesFunc

	MintGrant MintGrantFunc
	Holders   Holders

	Schemas     Schemas
	LookUpToken LookUpTokenFunc
	BackupState BackupStateFunc
}

// call is one method of one resource.
type call struct {
	name    string // the call's label in metrics
	people  effect // must be set for every call that takes a bearer token
	serve   func(*exchange) error
	body    int  // largest body in bytes, 0: none
	write   bool // takes Idempotency-Key and If-Match
	creates bool // takes "If-None-Match: *"
	query   bool // takes a query string
	public  bool // takes no token

	monitors bool // a health check or a scrape
}

// effect is what a call does with stored people. It decides how [Counts] counts the call.
type effect uint8

const (
	reads effect = iota + 1
	writes
	neither
)

// Counts counts the successful requests that have read people, and those that have changed people.
type Counts struct{ Reads, Writes atomic.Uint64 }

func (c *Counts) add(e effect) {
	switch e {
	case reads:
		c.Reads.Add(1)
	case writes:
		c.Writes.Add(1)
	}
}

// resource holds the calls of one path.
type resource struct {
	get, put, post, patch, delete *call
	options                       *call // nil: OPTIONS lists the methods and does nothing else
}

// The resources. A switch finds them instead of a pattern router: the paths are few and simple, and a switch
// allocates nothing.
var (
	resolveResource = resource{
		post: &call{name: "resolve", people: reads, serve: handleResolve, body: MaxResolveBytes},
	}
	subjectsResource = resource{
		post: &call{name: "deposit", people: writes, serve: handleDeposit, body: MaxSubjectBody, write: true},
	}
	batchResource = resource{
		post: &call{name: "deposit-batch", people: writes, serve: handleDepositBatch, body: MaxBatchBody, write: true},
	}
	subjectResource = resource{
		get:    &call{name: "get", people: reads, serve: handleGet, query: true},
		put:    &call{name: "put", people: writes, serve: handlePut, body: MaxSubjectBody, write: true, creates: true},
		patch:  &call{name: "patch", people: writes, serve: handlePatch, body: MaxSubjectBody, write: true},
		delete: &call{name: "erase", people: writes, serve: handleErase, write: true, query: true},
	}
	receiptResource = reader(&call{name: "receipt", people: neither, serve: handleReceipt})
	eventsResource  = reader(&call{name: "events", people: neither, serve: handleEvents, query: true})
	sourceResource  = resource{
		put:  &call{name: "upsert", people: writes, serve: handleUpsert, body: MaxSubjectBody, write: true, creates: true},
		post: &call{name: "find-or-create", people: writes, serve: handleFindOrCreate, body: MaxSubjectBody, write: true, query: true},
	}
	lookupResource = resource{
		post: &call{name: "lookup", people: reads, serve: handleLookUp, body: MaxSubjectBody},
	}
	tieResource = resource{
		put: &call{name: "tie", people: writes, serve: handleTie, body: MaxSubjectBody, write: true, query: true},
	}
	previewResource = resource{
		post: &call{name: "schema-preview", people: neither, serve: handlePreviewSchema, body: MaxSchemaBody},
	}
	schemaResource = resource{
		get: &call{name: "schema-read", people: neither, serve: handleSchema},
		put: &call{name: "schema-write", people: neither, serve: handleSetSchema, body: MaxSchemaBody, write: true},
	}
	keysResource    = reader(&call{name: "keys", serve: handleKeys, public: true})
	statusResource  = reader(&call{name: "status", people: neither, serve: handleStatus})
	livezResource   = probe(&call{name: "livez", serve: handleLivez, public: true, query: true, monitors: true})
	readyzResource  = probe(&call{name: "readyz", serve: handleReadyz, public: true, query: true, monitors: true})
	metricsResource = reader(&call{name: "metrics", people: neither, serve: handleMetrics, query: true, monitors: true})
	problemResource = reader(&call{name: "problem", serve: handleProblemPage, public: true})

	optionsCall = call{name: "options", serve: handleOptions, public: true, query: true}
)

func reader(get *call) resource { return resource{get: get} }

// probe returns a resource for health checks, some of which send OPTIONS instead of GET.
func probe(get *call) resource { return resource{get: get, options: get} }

// findCall returns the call for the request's path and method. It sets x.id. It also sets the Allow header, for
// OPTIONS and for a method that the resource does not support.
func (x *exchange) findCall() (*call, error) {
	res := x.findResource(httpspec.Path(x.r))
	if res == nil && x.server.browser == nil && x.r.URL.Path == "/cloakroom.js" {
		return nil, cloakroom.Because(problem.ErrNoRoute, "this is the API for services; the script is at the address of browser.listen")
	}
	if res == nil {
		return nil, problem.ErrNoRoute
	}
	c := res.method(x.r.Method)
	if c == nil || x.r.Method == http.MethodOptions {
		x.header().Set("Allow", res.allow())
	}
	if c == nil {
		return nil, problem.ErrMethod
	}
	return c, nil
}

func (r *resource) allow() string {
	methods := []string{http.MethodGet, http.MethodPut, http.MethodPost, http.MethodPatch, http.MethodDelete}
	return httpspec.Allow(slices.DeleteFunc(methods, func(name string) bool { return r.method(name) == nil }))
}

func (x *exchange) findResource(path string) *resource {
	if x.server.browser != nil {
		return x.findBrowserResource(path)
	}
	switch path {
	case "/v1/resolve":
		return &resolveResource
	case "/v1/search":
		return &searchResource
	case "/v1/arrange":
		return &arrangeResource
	case "/v1/subjects":
		return &subjectsResource
	case "/v1/subjects/batch":
		return &batchResource
	case "/v1/subjects/claim":
		return &claimResource
	case "/v1/subjects/check":
		return &checkResource
	case "/v1/subjects/sources":
		return &tieBatchResource
	case "/v1/browser-grants":
		return &grantsResource
	case "/v1/events":
		return &eventsResource
	case "/v1/subjects/by-source":
		return &sourceResource
	case "/v1/subjects/by-source/lookup":
		return &lookupResource
	case "/v1/subjects/by-source/block":
		return &blockResource
	case "/v1/subjects/by-source/unblock":
		return &unblockResource
	case "/v1/erasures":
		return &pendingErasuresResource
	case "/v1/duplicates":
		return &duplicatesResource
	case "/v1/schema/preview":
		return &previewResource
	case "/v1/schema":
		return &schemaResource
	case "/v1/token":
		return &tokenResource
	case "/v1/backup":
		return &backupResource
	case "/v1/keys":
		return &keysResource
	case "/v1/sys/status":
		return &statusResource
	case "/livez":
		return &livezResource
	case "/readyz":
		return &readyzResource
	case "/metrics":
		return &metricsResource
	}
	if strings.HasPrefix(path, problem.TypePrefix) {
		return &problemResource
	}
	id, ok := strings.CutPrefix(path, "/v1/subjects/")
	id, part, below := strings.Cut(id, "/")
	switch x.id = id; {
	case !ok || id == "":
		return nil
	case !below:
		return &subjectResource
	case part == "receipt":
		return &receiptResource
	case part == "erasure":
		return &erasureResource
	case part == "erasure/cancel":
		return &cancelErasureResource
	case part == "flags":
		return &flagsResource
	case part == "report":
		return &reportResource
	case part == "fields":
		return &fieldsResource
	case part == "source":
		return &tieResource
	}
	return nil
}

func (r *resource) method(name string) *call {
	switch name {
	case http.MethodGet, http.MethodHead:
		return r.get
	case http.MethodOptions:
		return cmp.Or(r.options, &optionsCall)
	case http.MethodPost:
		return r.post
	case http.MethodPut:
		return r.put
	case http.MethodPatch:
		return r.patch
	case http.MethodDelete:
		return r.delete
	}
	return nil
}
