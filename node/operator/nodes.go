package operator

import (
	"errors"
	"strconv"
	"time"

	"cloakroom"
	"cloakroom/internal/dates"
	"cloakroom/internal/problem"
	"cloakroom/internal/sysapi"
)

var memberRoutes = [...]route{
	{method: "GET", path: "/v1/sys/nodes", name: "list-nodes", any: []Action{Status, Operate, Custody}, serve: (*exchange).nodes},
	{method: "GET", path: "/v1/sys/nodes/{name}", name: "show-node", any: []Action{Status, Operate, Custody}, serve: (*exchange).node},
	{method: "POST", path: "/v1/sys/nodes/{name}/drain", name: "drain-node", any: []Action{Operate}, change: true, body: true, serve: (*exchange).drain},
	{method: "DELETE", path: "/v1/sys/nodes/{name}", name: "remove-node", any: []Action{Operate}, change: true, query: true, serve: (*exchange).remove},
	{method: "GET", path: "/v1/sys/nodes/{name}/safe-to-stop", name: "safe-to-stop", any: []Action{Status, Operate}, serve: (*exchange).safeToStop},
}

var joinRoutes = [...]route{
	{
		method: "POST",
		path:   "/v1/sys/nodes/{name}/admit",
		name:   "admit-node",
		any:    []Action{Custody},
		change: true,
		body:   true,
		serve:  (*exchange).admit,
	},
	{
		method: "POST",
		path:   "/v1/sys/join-tokens",
		name:   "create-join-tokens",
		any:    []Action{Operate},
		change: true,
		body:   true,
		serve:  (*exchange).joinTokens,
	},
}

func (x *exchange) nodes() (any, error) {
	list, err := x.server.cfg.Members.Nodes(x.ctx)
	if list == nil {
		list = []Node{}
	}
	return map[string][]Node{"nodes": list}, err
}

func (x *exchange) node() (any, error) {
	list, err := x.server.cfg.Members.Nodes(x.ctx)
	if err != nil {
		return nil, err
	}
	for _, n := range list {
		if n.Name == x.name {
			return n, nil
		}
	}
	return nil, cloakroom.ErrNoNode
}

// nodeError converts ErrNotFound from a call about a node to ErrNoNode.
func nodeError(err error) error {
	if errors.Is(err, cloakroom.ErrNotFound) {
		return cloakroom.ErrNoNode
	}
	return err
}

// drain starts to drain a node, or stops with "cancel". It answers immediately. The node's entry in
// /v1/sys/nodes shows the progress.
func (x *exchange) drain() (any, error) {
	var body sysapi.DrainNode
	if err := x.decode(&body); err != nil {
		return nil, err
	}
	if body.LeadersOnly && body.Cancel {
		return nil, problem.Malformed("leaders_only and cancel exclude each other")
	}
	return nil, nodeError(x.server.cfg.Members.Drain(x.ctx, x.call.Caller, x.name, body.LeadersOnly, body.Cancel))
}

func (x *exchange) remove() (any, error) {
	dead := false
	switch x.r.URL.RawQuery {
	case "", "dead=false":
	case "dead=true":
		dead = true
	default:
		return nil, problem.Malformed("the query must be dead=true, or none")
	}
	return nil, nodeError(x.server.cfg.Members.Remove(x.ctx, x.call.Caller, x.name, dead))
}

func (x *exchange) safeToStop() (any, error) {
	safe, reasons, err := x.server.cfg.Members.SafeToStop(x.ctx, x.name)
	if reasons == nil {
		reasons = []string{}
	}
	return sysapi.SafeToStop{Safe: safe, Reasons: reasons}, nodeError(err)
}

func (x *exchange) admit() (any, error) {
	var body sysapi.AdmitNode
	if err := x.decode(&body); err != nil {
		return nil, err
	}
	if body.Fingerprint == "" {
		return nil, problem.Malformed("fingerprint is missing")
	}
	return nil, nodeError(x.server.cfg.Joins.Admit(x.ctx, x.call.Caller, x.name, body.Fingerprint))
}

const (
	maxJoinTokens = 64
	joinTTL       = time.Hour
	maxJoinTTL    = 7 * 24 * time.Hour
)

func (x *exchange) joinTokens() (any, error) {
	body := sysapi.CreateJoinTokens{Count: 1}
	if err := x.decode(&body); err != nil {
		return nil, err
	}
	ttl := joinTTL
	if body.TTL != "" {
		var err error
		if ttl, err = dates.ParseDuration(body.TTL); err != nil {
			return nil, problem.Malformed("ttl must be a time such as 1h")
		}
	}
	if ttl < time.Minute || ttl > maxJoinTTL {
		return nil, problem.Malformed("ttl must be from 1m to 168h")
	}
	if body.Count < 1 || body.Count > maxJoinTokens {
		return nil, problem.Malformed("count must be from 1 to " + strconv.Itoa(maxJoinTokens))
	}
	tokens, err := x.server.cfg.Joins.CreateJoinTokens(x.ctx, x.call.Caller, ttl, body.Count)
	return map[string][]string{"tokens": tokens}, err
}
