package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/dates"
	"cloakroom/internal/problem"
	"cloakroom/internal/sysapi"
	"cloakroom/node/audit"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/approval"
	"cloakroom/securemem"
)

const (
	defaultOverlap = "24h"
	// spreadTimeout is how long an exchange waits for all nodes to learn the new bearer token.
	spreadTimeout = time.Second
)

var errCodeReused = cloakroom.Because(cloakroom.ErrConflict,
	"the code was already exchanged for another token, so somebody else may have used it. Tell the people who manage access")

// Rotate gives a principal a new token, and returns when every node knows it. If the
// grant needs two people, it returns [cloakroom.ErrApproval] until the second has agreed.
func (s *Service) Rotate(ctx context.Context, caller, name string, want sysapi.Rotation) (sysapi.Tokens, error) {
	cmd, err := s.rotationFrom(caller, name, &want)
	if err != nil {
		return sysapi.Tokens{}, err
	}
	view := s.cluster.Directory()
	checked := view.CheckRotation(cmd)
	if err := refusalOf(checked); err != nil {
		return sysapi.Tokens{}, err
	}
	if p := view.PrincipalNamed(name); checked.Code == directory.Done && view.TokenNeedsSecond(p) {
		action := s.actionOn(view, p, &p.Grant, directory.KindToken, caller, describeRotation(view, p, cmd, want.TokenHash))
		action.Content = cmd.Content()
		action.Target.Platform = cmd.Workload.Platform
		err = approval.Require(ctx, s.cluster, s.cluster.LatestNow(), action)
	}
	if err == nil {
		err = s.proposeAndWait(ctx, &directory.Command{RotateToken: cmd})
	}
	return tokensOf(s.cluster.Directory().PrincipalNamed(name), cmd.At), err
}

func (s *Service) rotationFrom(caller, name string, want *sysapi.Rotation) (*directory.RotateToken, error) {
	var workload directory.Workload
	var credential directory.Digest
	var err error
	if want.Workload != "" {
		workload, credential, err = bindingFrom(want.Workload, want.TokenHash)
	} else {
		credential, err = s.credentialFrom(want.TokenHash)
	}
	if err != nil {
		return nil, err
	}
	overlap, err := dates.ParseDuration(cmp.Or(want.Overlap, defaultOverlap))
	if err != nil || overlap < 0 {
		return nil, malformedf("overlap is a time such as 24h, or 0")
	}
	wrap, err := wrapSeconds(want.Wrap, want.TokenHash)
	return &directory.RotateToken{
		Name:       name,
		Credential: credential,
		Workload:   workload,
		OverlapSec: int64(overlap / time.Second),
		WrapSec:    wrap,
		By:         caller,
		At:         s.cluster.Now().Unix(),
	}, err
}

func (s *Service) credentialFrom(hash string) (directory.Digest, error) {
	digest, _, err := s.tokenOf(hash, false)
	if err != nil {
		return digest, malformedf("the hash of the new token must be sha256: and 64 hex digits")
	}
	return s.subjects.CredentialOf(digest), nil
}

func describeRotation(view *directory.View, p *directory.Principal, cmd *directory.RotateToken, hash string) string {
	overlap := time.Duration(cmd.OverlapSec) * time.Second
	if !cmd.Workload.IsZero() {
		return fmt.Sprintf("Bind %s %v to a workload. Earlier tokens end after %v.", p.Name, p.Grant.Actions, overlap) +
			bindingLines(view, "New workload", cmd.Workload)
	}
	what := "the new token " + hash + ". Confirm this hash with its holder."
	if cmd.WrapSec > 0 {
		what = "a single-use code that lasts " + wrapText(cmd.WrapSec) + ". " + cmd.By + " knows the code."
	}
	return fmt.Sprintf("Give %s %v %s Earlier tokens end after %v.", p.Name, p.Grant.Actions, what, overlap)
}

// EndOld invalidates all tokens of a principal but the newest, and returns when no node accepts them.
func (s *Service) EndOld(ctx context.Context, caller, name string) error {
	return s.proposeAndWait(ctx, &directory.Command{EndOldTokens: &directory.EndOldTokens{Name: name, By: caller}})
}

// Exchange replaces a single-use code by the token with that hash, and returns the principal's
// name. A repeat with the same hash succeeds. One with another hash fails and raises an alert.
func (az *Authorizer) Exchange(ctx context.Context, id api.RequestID, code []byte, hash string) (string, error) {
	if err := az.cfg.Stage.Unsealed(); err != nil {
		return "", err
	}
	return az.cfg.Service().exchange(ctx, id, code, hash)
}

func (s *Service) exchange(ctx context.Context, id api.RequestID, code []byte, hash string) (string, error) {
	credential, err := s.credentialFrom(hash)
	if err != nil {
		return "", err
	}
	sum := securemem.SHA256(code)
	cmd := &directory.ExchangeCode{Code: s.subjects.CredentialOf(sum), Credential: credential, At: s.cluster.Now().Unix()}
	entry := &audit.Entry{Request: []byte(id.String()), Action: "exchange-code"}
	err = s.proposeExchange(ctx, cmd, entry)
	reused := errors.Is(err, errCodeReused)
	entry.Outcome = problem.Outcome(err)
	if reused {
		entry.Outcome = "code-reused"
	}
	// Anybody may know a used code, so limit the rate of these entries. Otherwise they could flood the audit log.
	written, failed := s.cfg.Audit.WriteBounded(context.WithoutCancel(ctx), entry.Principal, entry)
	if reused && written {
		s.cfg.Logger.Error("a single-use code was used twice: the token may be a thief's", "principal", entry.Principal,
			"next", "suspend the principal, then run 'cloakroom principals rotate' with --overlap 0")
	}
	if err == nil && failed != nil {
		err = cloakroom.ErrOutcomeUnknown
	}
	return entry.Principal, err
}

// proposeExchange proposes cmd, unless it can change nothing. It names the principal in entry.
func (s *Service) proposeExchange(ctx context.Context, cmd *directory.ExchangeCode, entry *audit.Entry) error {
	shown := s.cluster.LeasedView()
	if s.cluster.Stale(shown, 0) {
		return cloakroom.ErrDirectoryStale
	}
	p := shown.View.CodeHolder(cmd.Code, cmd.At)
	if p == nil {
		return cloakroom.ErrUnauthenticated
	}
	entry.Principal, entry.Outcome = p.Name, "intent"
	if p.Wrapped() || p.Credential != cmd.Credential && !p.Wrap.Reused {
		if _, err := s.cfg.Audit.WriteBounded(ctx, p.Name, entry); err != nil {
			return err
		}
		if err := s.proposeWithRetry(ctx, &directory.Command{ExchangeCode: cmd}); errors.Is(err, cloakroom.ErrNoPrincipal) {
			return cloakroom.ErrUnauthenticated
		} else if err != nil {
			return err
		}
	}
	view := s.cluster.Directory()
	if view.PrincipalNamed(p.Name).Credential != cmd.Credential {
		return errCodeReused
	}
	ctx, cancel := context.WithTimeout(ctx, spreadTimeout)
	defer cancel()
	s.cluster.SettleView(ctx, view.Epoch) // best effort: a node that is down must not fail the exchange
	return nil
}

// wrapSeconds parses the lifetime of a single-use code. It returns 0 if no code is wanted.
func wrapSeconds(text, hash string) (int64, error) {
	life, err := dates.ParseDuration(text)
	switch {
	case text == "":
		return 0, nil
	case err != nil || life < time.Second || hash == "":
		return 0, malformedf("wrap is a time such as 24h, and needs the hash of the code in token_hash")
	}
	return int64(life / time.Second), nil
}

func wrapText(seconds int64) string {
	if seconds == 0 {
		return ""
	}
	return (time.Duration(seconds) * time.Second).String()
}

// tokensOf describes p's old tokens and single-use code at now, in unix seconds.
func tokensOf(p *directory.Principal, now int64) (t sysapi.Tokens) {
	if p.Revoked {
		return t
	}
	if ends := p.OldEnds(); ends > now {
		t.OldEnds = formatUnix(ends)
	}
	switch {
	case p.Wrap == directory.Wrap{}:
	case p.Wrap.Reused:
		t.Code = "reused"
	case !p.Wrapped():
		t.Code = "exchanged"
	case p.Wrap.Ends <= now:
		t.Code = "expired"
	default:
		t.Code, t.CodeEnds = "waiting", formatUnix(p.Wrap.Ends)
	}
	return t
}
