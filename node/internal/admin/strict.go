package admin

import (
	"context"
	"encoding/json"
	"slices"

	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/internal/sysapi"
	"cloakroom/node/internal/approval"
)

// Confirm adds a second person's approval to a principal that one person made.
func (s *Service) Confirm(ctx context.Context, caller, name string) error {
	view := s.cluster.Directory()
	if p := view.PrincipalNamed(name); p != nil && !p.Revoked && view.MadeAlone(p) {
		action := s.actionOn(view, p, &p.Grant, directory.KindConfirm, caller, "Let "+name+" change stored people, as far as its grant allows.")
		if err := approval.Require(ctx, s.cluster, s.cluster.LatestNow(), action); err != nil {
			return err
		}
	}
	return s.proposeWithRetry(ctx, &directory.Command{ConfirmPrincipal: &directory.ConfirmPrincipal{Name: name}})
}

// actionOn builds the approval request for a change of principal p. Its description includes g, the whole grant that p has after
// the change, and says who besides p's holder may have a token for it.
func (s *Service) actionOn(view *directory.View, p *directory.Principal, g *directory.Grant, kind, caller, what string) approval.Action {
	grant, err := json.Marshal(namedGrant(view, p.Name, g))
	if err != nil {
		panic("a grant that can't be written") // it holds only strings and numbers
	}
	if view.MadeAlone(p) || p.TokenKnown {
		what += "\nOne person made this principal, and may know its token."
	}
	for _, w := range p.Workloads(s.cluster.Now().Unix()) {
		what += bindingLines(view, "Present workload", w)
	}
	if p.Wrap != (directory.Wrap{}) {
		what += "\nIt was given a single-use code, which the requester of that code knew."
	}
	if ends := p.OldEnds(); ends > s.cluster.Now().Unix() {
		what += "\nEarlier tokens of it work until " + formatUnix(ends) + "."
	}
	if slices.ContainsFunc(p.Old, func(old directory.OldToken) bool { return old.Known && old.Ends > s.cluster.Now().Unix() }) {
		what += "\nOne person may know such a token: end them first with 'cloakroom principals end-old-tokens'."
	}
	return approval.Action{
		Kind:        kind,
		By:          caller,
		Content:     directory.PrincipalContent(p.Name),
		Description: what + "\nIts grant: " + string(grant),
		Target:      directory.Target{Principal: p.Name},
		View:        view,
	}
}

// accessStatus reports the grants that deserve a review at now, in unix seconds. Suspended principals
// count, because they can be resumed.
func accessStatus(view *directory.View, now int64) *sysapi.AccessStatus {
	s := &sysapi.AccessStatus{Strict: view.Settings.Strict}
	if !view.Settings.SinglePerson {
		s.DualControl = new(view.Settings.DualControl)
		if view.Recovery != nil {
			s.OneShare = view.Recovery.Threshold == 1
			s.NoCustodian = !slices.ContainsFunc(view.Principals, func(p *directory.Principal) bool {
				return principalState(p, now) == "live" && slices.Contains(p.Grant.Actions, actions.Custody)
			})
		}
	}
	approvers := 0
	for _, p := range view.Principals {
		g := &p.Grant
		if p.Revoked || g.Expires != 0 && g.Expires <= now {
			continue
		}
		if p.Live() && slices.Contains(g.Actions, actions.Access) {
			approvers++
		}
		if view.MadeAlone(p) && (g.Alters() || !s.Strict && slices.Contains(g.Actions, actions.Deposit)) {
			s.NeedApproval = append(s.NeedApproval, p.Name)
		}
		if g.Erases() && !view.CoversPerson(g) {
			s.EraseSomeFields = append(s.EraseSomeFields, p.Name)
		}
		if forAnyPurpose(g) {
			s.AnyPurpose++
		}
	}
	s.FewApprovers = view.Settings.DualControl && approvers < 2
	for _, a := range view.Approvals {
		if a.ApprovedBy == "" && view.ApprovalValid(a, now) {
			s.Waiting++
		}
	}
	return s
}
