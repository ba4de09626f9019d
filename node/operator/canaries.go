package operator

import (
	"context"

	"cloakroom"
	"cloakroom/internal/sysapi"
)

// Canaries manages canaries: invented subjects that raise an alarm when they are read.
type Canaries interface {
	Canaries() []sysapi.Canary
	AddCanary(ctx context.Context, id cloakroom.Pseudonym, c sysapi.Canary) error
	RemoveCanary(ctx context.Context, name string) error
}

// canaryApprover is implemented by [Canaries] whose changes can need a second person.
type canaryApprover interface {
	MayAddCanary(ctx context.Context, caller string, id cloakroom.Pseudonym, c sysapi.Canary) error
}

var canaryRoutes = [...]route{
	{method: "GET", path: "/v1/sys/canaries", name: "list-canaries", any: []Action{Audit}, serve: (*exchange).canaries},
	{method: "POST", path: "/v1/sys/canaries", name: "add-canary", any: []Action{Audit}, change: true, body: true, serve: (*exchange).addCanary},
	{method: "DELETE", path: "/v1/sys/canaries/{name}", name: "remove-canary", any: []Action{Audit}, change: true, serve: (*exchange).removeCanary},
}

func (x *exchange) canaries() (any, error) {
	return map[string][]sysapi.Canary{"canaries": x.server.cfg.Canaries.Canaries()}, nil
}

func (x *exchange) addCanary() (any, error) {
	var body sysapi.AddCanary
	if err := x.decode(&body); err != nil {
		return nil, err
	}
	id, err := pseudonymIn("subject", body.Subject)
	if err == nil {
		err = x.setTarget(body.Name)
	}
	if approver, asks := x.server.cfg.Canaries.(canaryApprover); asks && err == nil {
		err = approver.MayAddCanary(x.ctx, x.call.Caller, id, body.Canary)
	}
	if err != nil {
		return nil, err
	}
	x.call.Subjects = []cloakroom.Pseudonym{id}
	return nil, x.server.cfg.Canaries.AddCanary(x.ctx, id, body.Canary)
}

func (x *exchange) removeCanary() (any, error) {
	return nil, x.server.cfg.Canaries.RemoveCanary(x.ctx, x.name)
}
