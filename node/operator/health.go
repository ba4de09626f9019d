package operator

import (
	"context"
	"encoding/json"
	"net/http"
	"strconv"

	"cloakroom"
	"cloakroom/internal/actions"
	"cloakroom/internal/httpspec"
	"cloakroom/internal/problem"
	"cloakroom/internal/sysapi"
)

// Health reports the state of the node.
type Health interface {
	// Public returns the status that any caller may see.
	Public() sysapi.Public
	// Authority returns the root certificate of the cluster, PEM.
	Authority() ([]byte, error)
	// FullStatus returns the status of the node, as JSON.
	FullStatus(ctx context.Context) ([]byte, error)
	// Ready returns nil if this node can answer requests. body is the JSON for ?verbose.
	Ready(verbose bool) (body []byte, err error)
	// MetricsPage returns the handler of the metrics page.
	MetricsPage() (http.Handler, error)
}

// healthRoutes are the calls that the server answers itself, because they need more of the request than a
// [Handler] gets, or do not answer with a document.
func healthRoutes() []route {
	return []route{
		{probe: true, serve: (*exchange).livez, Route: sysapi.Route{Method: "GET", Path: "/livez", Name: "livez",
			Query: true, Doc: "says that the process is alive"}},
		{probe: true, serve: (*exchange).readyz, Route: sysapi.Route{Method: "GET", Path: "/readyz", Name: "readyz",
			Query: true, Doc: "says whether the node can serve"}},
		{serve: (*exchange).metrics, Route: sysapi.Route{Method: "GET", Path: "/metrics", Name: "metrics",
			Needs: []actions.Action{actions.Metrics, actions.Operate}, Query: true, Doc: "shows the [metrics](metrics.md); needs no token on a unix socket"}},
		{serve: (*exchange).problemPage, Route: sysapi.Route{Method: "GET", Path: "/problems/{name}", Name: "problem",
			Doc: "explains a problem type"}},
		{serve: (*exchange).status, Route: sysapi.Route(sysapi.StatusShow)},
		{serve: (*exchange).authority, Route: sysapi.Route{Method: "GET", Path: "/v1/sys/ca", Name: "ca",
			Doc: "gives the [CA certificates](../operate/tls.md#tls-at-the-api)"}},
		{serve: (*exchange).shards, Route: sysapi.Route{Method: "GET", Path: "/v1/sys/shards", Name: "shards",
			Needs: []actions.Action{actions.Status, actions.Operate}, Doc: "lists the shards"}},
	}
}

// reply is an answer whose body is already encoded.
type reply struct {
	status int
	kind   string // Content-Type
	body   []byte
}

// problemPage explains a problem type at the path that names it.
func (x *exchange) problemPage() (any, error) {
	page := problem.Operator.Page(problem.TypePrefix + x.call.Target)
	if page == nil {
		return nil, problem.ErrNoRoute
	}
	return reply{http.StatusOK, "text/plain; charset=utf-8", page}, nil
}

func (x *exchange) livez() (any, error) { return map[string]bool{"live": true}, nil }

// readyz reports on this node only. A shard without a majority shows under ?verbose, but does not take the
// node out of a load balancer while another shard answers.
func (x *exchange) readyz() (any, error) {
	x.w.Header().Set(sysapi.LevelHeader, strconv.Itoa(x.server.cfg.Level))
	body, err := x.server.cfg.Health.Ready(httpspec.Verbose(x.r.URL.RawQuery))
	if err == nil && x.server.cfg.CaughtUp != nil && httpspec.Flag(x.r.URL.RawQuery, "caught-up") {
		err = x.server.cfg.CaughtUp(x.r.Context())
	}
	if err != nil {
		return nil, err
	}
	if body == nil {
		body = []byte(`{"ready":true}`)
	}
	return reply{http.StatusOK, "application/json", body}, nil
}

func (x *exchange) metrics() (any, error) {
	page, err := x.server.cfg.Health.MetricsPage()
	if err != nil {
		return nil, err
	}
	return page, nil
}

// publicMetrics returns the page that answers a refused scrape, or nil.
func (x *exchange) publicMetrics(refusal error) http.Handler {
	if refusal == nil || x.route.Name != "metrics" || x.server.cfg.PublicMetrics == nil {
		return nil
	}
	return x.server.cfg.PublicMetrics(refusal)
}

// status returns the public status, or the full status to a caller whose bearer token allows it.
func (x *exchange) status() (any, error) {
	public := x.server.cfg.Health.Public()
	if len(x.r.Header["Authorization"]) == 0 || public.Sealed {
		return public, nil // a sealed node cannot check tokens
	}
	x.call.Any = []actions.Action{actions.Status, actions.Operate}
	if err := x.authorize(&route{Route: sysapi.Route{Needs: x.call.Any}}); err != nil {
		return nil, x.record(err)
	}
	return x.withFullStatus(func(all map[string]json.RawMessage) any {
		for name, value := range members(public) {
			if _, there := all[name]; !there {
				all[name] = value
			}
		}
		return all
	})
}

// authority needs no token, because every handshake shows the certificate anyway.
func (x *exchange) authority() (any, error) {
	root, err := x.server.cfg.Health.Authority()
	if err != nil {
		return nil, err
	}
	return reply{http.StatusOK, "application/x-pem-file", root}, nil
}

func (x *exchange) shards() (any, error) {
	return x.withFullStatus(func(all map[string]json.RawMessage) any {
		return map[string]json.RawMessage{"directory": all["directory"], "shards": all["shards"]}
	})
}

// withFullStatus passes the members of the node's full status to answer, and returns its result.
func (x *exchange) withFullStatus(answer func(map[string]json.RawMessage) any) (any, error) {
	document, err := x.server.cfg.Health.FullStatus(x.r.Context())
	if err != nil {
		return nil, err
	}
	var all map[string]json.RawMessage
	if err := json.Unmarshal(document, &all); err != nil {
		return nil, err
	}
	if len(all) == 0 {
		return nil, cloakroom.ErrStarting
	}
	return answer(all), nil
}

func members(v any) (all map[string]json.RawMessage) {
	text, err := json.Marshal(v)
	if err != nil || json.Unmarshal(text, &all) != nil {
		panic("operator: a status cannot be encoded") // it holds only strings and numbers
	}
	return all
}
