package operator

import "context"

// Trail lists the heads of the nodes' audit logs.
type Trail interface {
	AuditHeads(ctx context.Context) ([]AuditHead, error)
}

var trailRoutes = [...]route{
	{method: "GET", path: "/v1/sys/audit/heads", name: "list-audit-heads", any: []Action{Audit, Operate}, serve: (*exchange).auditHeads},
}

func (x *exchange) auditHeads() (any, error) {
	list, err := x.server.cfg.Trail.AuditHeads(x.ctx)
	if list == nil {
		list = []AuditHead{}
	}
	return answerOf(map[string][]AuditHead{"heads": list}, err)
}
