package operator

import (
	"context"

	"cloakroom"
	"cloakroom/internal/problem"
	"cloakroom/internal/sysapi"
)

// Domains lists and creates the domains that pseudonyms belong to. A domain cannot be removed.
type Domains interface {
	Domains(ctx context.Context) ([]string, error)
	CreateDomain(ctx context.Context, name string) error
}

var domainRoutes = [...]route{
	{method: "GET", path: "/v1/sys/domains", name: "list-domains", any: []Action{SchemaRead, SchemaWrite, Access, Audit}, serve: (*exchange).domains},
	{
		method: "POST",
		path:   "/v1/sys/domains",
		name:   "create-domain",
		any:    []Action{SchemaWrite},
		change: true,
		body:   true,
		serve:  (*exchange).createDomain,
	},
}

func (x *exchange) domains() (any, error) {
	list, err := x.server.cfg.Domains.Domains(x.ctx)
	return answerOf(map[string][]string{"domains": list}, err)
}

func (x *exchange) createDomain() (any, error) {
	var body sysapi.CreateDomain
	if err := x.decode(&body); err != nil {
		return nil, err
	}
	if !cloakroom.ValidName(body.Name) {
		return nil, problem.Malformed("name must be 1 to 64 lower-case letters, digits, '_', '-' and '.', a letter first")
	}
	x.call.Target = body.Name
	err := x.server.cfg.Domains.CreateDomain(x.ctx, body.Name)
	return answerOf(map[string]string{"name": body.Name}, err)
}
