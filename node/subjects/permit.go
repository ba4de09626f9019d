package subjects

import (
	"context"

	"cloakroom/internal/problem"
	"cloakroom/node/api"
	"cloakroom/node/audit"
	"cloakroom/node/policy"
)

// operate is the gate of requests that touch no subject.
func (s *Service) operate(req *api.Request, c *caller, action policy.Action) (audit.Entry, error) {
	entry := entryOf(req, c, action)
	_, err := policy.Decide(&c.grant, &policy.Request{Action: action}, s.now().Unix())
	if err == nil && action != policy.Status && action != policy.Metrics { // most needed when the directory is lost
		err = s.current(c.rules, 0)
	}
	if err != nil {
		return entry, s.refused(entry, err)
	}
	return entry, nil
}

// Permit decides on a request that only shows how things are, and records it. Of
// requests for metrics it records only refusals: operators need metrics most when the
// audit log is broken.
func (s *Service) Permit(ctx context.Context, req *api.Request, action policy.Action) error {
	entry, err := s.operate(req, req.Caller.(*caller), action)
	if err != nil || action == policy.Metrics {
		return err
	}
	entry.Outcome = problem.Outcome(nil)
	return s.audit.Write(ctx, &entry)
}
