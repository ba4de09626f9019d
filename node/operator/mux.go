package operator

import (
	"context"
	"net/http"
	"strings"

	"cloakroom"
	"cloakroom/internal/httpspec"
	"cloakroom/internal/sysapi"
)

// Mux is the list of the calls that features have registered with [Handle]. The zero value is empty.
type Mux struct{ routes []route }

// route is a call and its handler.
type route struct {
	sysapi.Route
	authorizer Authorizer // nil: Config.Authorizer
	body       bool
	upload     bool // the body is a [sysapi.Upload]
	share      bool // the body is a [sysapi.Share]
	probe      bool // a health check, which OPTIONS runs too
	serve      func(*exchange) (any, error)
}

// Handler carries out a call. It runs after the server has authorized the caller, decoded the body and, for
// an audited call, recorded the intent. call.Target is the {name} in the path.
type Handler[Req, Resp any] func(ctx context.Context, call *Call, req Req) (Resp, error)

// Handle registers the handler of an endpoint.
func Handle[Req, Resp any](mux *Mux, endpoint sysapi.Endpoint[Req, Resp], handler Handler[Req, Resp]) {
	HandleWithAuthorizer(mux, nil, endpoint, handler)
}

// HandleWithAuthorizer is [Handle] for a call whose callers another Authorizer than the server's authenticates and authorizes.
func HandleWithAuthorizer[Req, Resp any](mux *Mux, authorizer Authorizer, endpoint sysapi.Endpoint[Req, Resp], handler Handler[Req, Resp]) {
	_, empty := any(new(Req)).(*sysapi.None)
	_, long := any(new(Req)).(*sysapi.Upload)
	_, share := any(new(Req)).(*sysapi.Share)
	mux.routes = append(mux.routes, route{Route: sysapi.Route(endpoint), authorizer: authorizer, body: !empty, upload: long, share: share, serve: func(x *exchange) (any, error) {
		var req Req
		run := func() (any, error) { return handler(x.ctx, &x.call, req) }
		switch body := any(&req).(type) {
		case *sysapi.None:
		case *sysapi.Share:
			return x.withShare(body, run)
		case *sysapi.Upload:
			x.ctx, body.Reader = x.r.Context(), upload{x}
			defer longAnswer{x.w}.extend()
		default:
			if err := x.decode(body); err != nil {
				return nil, err
			}
		}
		return run()
	}})
}

// Routes lists the calls of a server with this Mux, its own included.
func (m *Mux) Routes() (list []sysapi.Route) {
	for _, r := range m.withHealth() {
		list = append(list, r.Route)
	}
	return list
}

func (m *Mux) withHealth() []route { return append(healthRoutes(), m.routes...) }

// find returns the route of a request, the name in its path, and the methods that the path allows.
func (s *Server) find(r *http.Request) (found *route, name string, allow []string) {
	path := httpspec.Path(r)
	for i := range s.table {
		candidate := &s.table[i]
		named, fits := match(candidate.Path, path)
		if !fits {
			continue
		}
		allow = append(allow, candidate.Method)
		if found == nil && candidate.takes(r.Method) {
			found, name = candidate, named
		}
	}
	return found, name, allow
}

func (r *route) needsToken() bool { return len(r.Needs) > 0 || r.AnyToken }

func (r *route) takes(method string) bool {
	return method == r.Method || method == http.MethodHead && r.Method == http.MethodGet || method == http.MethodOptions && r.probe
}

// match compares a path with a pattern, and returns the part that matches {name}.
func match(pattern, path string) (name string, fits bool) {
	want, got := strings.Split(pattern, "/"), strings.Split(path, "/")
	if len(want) != len(got) {
		return "", false
	}
	for i := range want {
		switch {
		case want[i] == "{name}" && cloakroom.ValidName(got[i]):
			name = got[i]
		case want[i] != got[i]:
			return "", false
		}
	}
	return name, true
}
