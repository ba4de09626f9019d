package subjects

import (
	"context"

	"cloakroom/internal/actions"
	"cloakroom/internal/problem"
	"cloakroom/node/audit"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/gate"
	"cloakroom/node/internal/policy"
	"cloakroom/node/internal/subjects/internal/store"
	"cloakroom/securemem"
)

// authorizePerson authorizes a call that concerns a person but names no field. source is nil if the call
// names no source. It does not audit a refusal.
func (s *Service) authorizePerson(req *api.Request, call string, action actions.Action, source *api.Source) (entry gate.Entry, how store.ReadOptions, err error) {
	c := req.Caller
	request, now := policy.Request{Action: action, NoFields: true}, s.now().Unix()
	entry = req.NewEntry(call)
	request.Purpose, entry.Purpose = c.Rules.Purpose(req.Purpose)
	entry.Asked = 1
	if source != nil {
		request.Issuer = source.Issuer
	}
	securemem.Do(func() { _, err = c.Authorize(&entry, &request, now) })
	if err == nil {
		err = s.access.CheckView(c.Rules, 0)
	}
	how.Level = req.Level
	if err == nil {
		how.Waits, err = s.opaque.DecryptIndex(nil, req.Index)
	}
	return entry, how, err
}

// AuditRefusal audits a request that never reached a Service, such as one with an unknown bearer token or an
// unreadable body.
func AuditRefusal(ctx context.Context, log *audit.Log, req *api.Request, call string, why error) error {
	entry := req.NewEntry(call)
	entry.ActorText = nil // the node may have no keys
	if c := req.Caller; c != nil && c.Browser != nil {
		// The entry is bounded, because anybody can get a browser grant from a public page.
		entry.Outcome = problem.Outcome(why)
		_, err := log.WriteBounded(ctx, c.Principal, &entry.Entry)
		return err
	}
	return (&gate.Gate{Log: log}).Write(ctx, &entry, problem.Outcome(why))
}
