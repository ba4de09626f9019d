package admin

import (
	"context"
	"strings"

	"cloakroom/cluster/directory"
	"cloakroom/internal/sysapi"
)

// Approvals lists the actions that wait for a second person or are already approved, oldest first.
func (s *Service) Approvals(context.Context) ([]sysapi.Approval, error) {
	view, now := s.cluster.Directory(), s.cluster.Now().Unix()
	list := []sysapi.Approval{}
	for _, a := range view.Approvals {
		if view.ApprovalValid(a, now) {
			list = append(list, sysapi.Approval{
				Hash:        hashText(view.ApprovalHash(a)),
				Kind:        a.Kind,
				Description: a.Description,
				By:          a.By,
				At:          formatUnix(a.At),
				Expires:     formatUnix(a.Expires),
				ApprovedBy:  a.ApprovedBy,
			})
		}
	}
	return list, nil
}

// Decide approves or rejects the action with that hash. target names the action for the audit log: its kind,
// its requester and the start of its hash. target is "" if this node does not know the action.
func (s *Service) Decide(ctx context.Context, caller, hash string, reject bool) (target string, err error) {
	cmd := &directory.DecideApproval{By: caller, At: s.cluster.Now().Unix(), Reject: reject}
	if cmd.Hash.UnmarshalText([]byte(strings.TrimPrefix(hash, hashPrefix))) != nil {
		return "", malformedf("the hash is sha256: and 64 hex digits, as the list of approvals shows it")
	}
	view := s.cluster.Directory()
	for _, a := range view.Approvals {
		if view.ApprovalHash(a) == cmd.Hash {
			target = a.Kind + "." + a.By + "." + strings.TrimPrefix(hashText(cmd.Hash), hashPrefix)[:16]
		}
	}
	if reject {
		return target, s.propose(ctx, &directory.Command{DecideApproval: cmd})
	}
	return target, s.proposeWithRetry(ctx, &directory.Command{DecideApproval: cmd})
}
