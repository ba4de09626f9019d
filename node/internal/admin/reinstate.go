package admin

import (
	"context"
	"crypto/rand"
	"slices"
	"strings"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/internal/problem"
	"cloakroom/internal/sysapi"
	"cloakroom/node/internal/seal"
	"cloakroom/securemem/recovery"
)

// One principal with the action access can suspend or revoke every other principal, so no bearer token can
// be relied on to undo that. Shares can: as many as an unseal takes, all given for the same request.

// reinstatements holds the request that each share was last given for. It keeps no share.
type reinstatements struct {
	mu      sync.Mutex
	set     string            // fingerprint of the set of shares that the votes belong to
	lineage directory.ID      // of the directory when they were given
	votes   map[int]shareVote // keyed by the share's number
}

type shareVote struct {
	request sysapi.Reinstatement
	at      time.Duration // the node's uptime when the share was given
}

// Reinstate accepts one share, in guarded memory. With the last share needed, it carries out the request.
func (az *Authorizer) Reinstate(ctx context.Context, request sysapi.Reinstatement, share []byte) (sysapi.ReinstateStatus, error) {
	if err := az.cfg.Stage.Unsealed(); err != nil {
		return sysapi.ReinstateStatus{}, az.withAdvice(err)
	}
	return az.cfg.Service().acceptShare(ctx, request, share)
}

func (s *Service) acceptShare(ctx context.Context, request sysapi.Reinstatement, share []byte) (sysapi.ReinstateStatus, error) {
	view, err := s.cluster.FreshView(ctx)
	if err != nil {
		return sysapi.ReinstateStatus{}, err
	}
	public := seal.PublicRecovery(view.Recovery)
	if public == nil {
		return sysapi.ReinstateStatus{}, cloakroom.Because(cloakroom.ErrState, "this cluster has no shares")
	}
	number, err := recovery.CheckShare(s.cfg.Memory, public, share)
	if err != nil {
		return sysapi.ReinstateStatus{}, err
	}
	r := &s.reinstatements
	r.mu.Lock()
	defer r.mu.Unlock()
	request.TokenHash = strings.TrimPrefix(request.TokenHash, hashPrefix)
	approver, err := s.reinstated(&request)
	if err != nil {
		return sysapi.ReinstateStatus{}, err
	}
	set := public.Fingerprint()
	if r.set != set || r.lineage != view.Lineage.ID { // a rekey or a recovery ends the votes
		r.set = set
		r.lineage = view.Lineage.ID
		r.votes = nil
	}
	status := r.vote(number, request, s.cfg.Uptime())
	status.Needed = public.Threshold
	if status.Given < status.Needed {
		return status, nil
	}
	if err := s.reinstate(ctx, approver, request.Revoke); err != nil {
		return status, err // the votes stay, so that one custodian can repeat the call
	}
	clear(r.votes)
	status.Done, status.LapsesSec = true, 0
	return status, nil
}

// vote notes that a share was given for a request, and counts the shares for it. r.mu is held.
func (r *reinstatements) vote(share int, request sysapi.Reinstatement, now time.Duration) (status sysapi.ReinstateStatus) {
	if r.votes == nil {
		r.votes = map[int]shareVote{}
	}
	r.votes[share] = shareVote{request, now}
	oldest := now
	for _, v := range r.votes {
		switch {
		case now-v.at >= recovery.ShareTimeout:
		case v.request.Name == request.Name && v.request.TokenHash == request.TokenHash && slices.Equal(v.request.Revoke, request.Revoke):
			status.Given, oldest = status.Given+1, min(oldest, v.at)
		default:
			status.Others++
		}
	}
	status.LapsesSec = int((oldest + recovery.ShareTimeout - now).Seconds())
	return status
}

// reinstated checks a request, and returns the approver's principal as it will be stored.
func (s *Service) reinstated(request *sysapi.Reinstatement) (*directory.Principal, error) {
	view := s.cluster.Directory()
	for _, name := range request.Revoke {
		if name == request.Name || view.PrincipalNamed(name) == nil {
			return nil, cloakroom.Because(cloakroom.ErrNoPrincipal, "there is no other principal called "+name+" to revoke")
		}
	}
	const another = ": name a new principal, and give the hash of its token"
	p := directory.Principal{Name: request.Name, Grant: directory.Grant{Actions: []actions.Action{actions.Access}, Form: directory.FormMasked}}
	switch old := view.PrincipalNamed(request.Name); {
	case old == nil && request.TokenHash == "":
		return nil, cloakroom.Because(cloakroom.ErrNoPrincipal, "no principal has that name: to create an approver, give the hash of its token too")
	case old == nil:
	case old.Revoked, principalExpired(old, s.cluster.Now().Unix()):
		return nil, cloakroom.Because(cloakroom.ErrConflict, "that principal was revoked or has expired"+another)
	case !slices.Contains(old.Grant.Actions, actions.Access) && !slices.Contains(old.Grant.Actions, actions.Custody):
		return nil, cloakroom.Because(cloakroom.ErrConflict, "shares reinstate only a principal with the action access or custody"+another)
	default:
		p, p.Suspended = *old, false
	}
	if request.TokenHash != "" {
		hash, _, err := s.tokenOf(request.TokenHash, false)
		if err != nil {
			return nil, err
		}
		p.Credential, p.Old, p.Wrap = s.subjects.CredentialOf(hash), nil, directory.Wrap{}
		if holder := view.Holder(p.Credential); holder != nil && holder.Name != p.Name {
			return nil, cloakroom.Because(cloakroom.ErrConflict, "that token belongs to another principal: draw a new one")
		}
	}
	return &p, nil
}

// reinstate changes the principals, with an audit entry before and after.
func (s *Service) reinstate(ctx context.Context, approver *directory.Principal, revoke []string) error {
	target := strings.Join(append([]string{approver.Name}, revoke...), ".revoke.")
	if err := s.cfg.RecordOwn("reinstate", target, "intent"); err != nil {
		return err
	}
	err := s.replaceApprovers(ctx, approver, revoke)
	if err == nil {
		s.cfg.Logger.Warn("custodians have reinstated an approver with their shares", "principal", approver.Name, "revoked", strings.Join(revoke, ","))
	}
	if failed := s.cfg.RecordOwn("reinstate", target, problem.Outcome(err)); err == nil {
		err = failed
	}
	return err
}

func (s *Service) replaceApprovers(ctx context.Context, approver *directory.Principal, revoke []string) error {
	// The last approver cannot be revoked before the new one exists, but could then suspend the new one at once. So first
	// invalidate the bearer tokens of the principals to be revoked.
	for _, name := range revoke {
		if p := *s.cluster.Directory().PrincipalNamed(name); p.Live() {
			p.Old, p.Wrap, p.Workload = nil, directory.Wrap{}, directory.Workload{}
			_, _ = rand.Read(p.Credential[:]) // never fails
			if err := s.proposeWithRetry(ctx, &directory.Command{PutPrincipal: &p}); err != nil {
				return err
			}
		}
	}
	if err := s.proposeWithRetry(ctx, &directory.Command{PutPrincipal: approver}); err != nil {
		return err
	}
	for _, name := range revoke {
		if err := s.proposeWithRetry(ctx, &directory.Command{RevokePrincipal: &directory.RevokePrincipal{Name: name}}); err != nil {
			return err
		}
	}
	return s.waitForViews(ctx)
}
