package admin

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/dates"
	"cloakroom/internal/grants"
	"cloakroom/internal/sysapi"
	"cloakroom/node/internal/approval"
	"cloakroom/securemem"
)

// requestTTL is how long a request waits for its approval.
const requestTTL = 7 * 24 * time.Hour

// Ask requests a new principal. If the grant needs no second person, Ask also approves the request in the
// caller's name. Only in that case may the node generate the bearer token.
func (s *Service) Ask(ctx context.Context, caller string, want sysapi.Grant) (sysapi.Asked, error) {
	view := s.cluster.Directory()
	grant, err := newGrant(view, s.cluster.Now(), &want)
	if err != nil {
		return sysapi.Asked{}, err
	}
	if p := view.PrincipalNamed(want.Name); p != nil && want.IfNotExists {
		return sysapi.Asked{Name: want.Name}, s.checkExisting(p, &want, grant)
	}
	if r := view.RequestNamed(want.Name); r != nil && want.IfNotExists && r.Expires > s.cluster.Now().Unix() {
		keepExpiry(&grant, &r.Grant, want.Expires)
	}
	alone := !view.NeedsSecond(&grant)
	now := s.cluster.Now()
	ask := directory.Request{Name: want.Name, Grant: grant, By: caller, At: now.Unix(), Expires: now.Add(requestTTL).Unix()}
	var token string
	if want.Workload != "" {
		ask.Workload, ask.Credential, err = bindingFrom(want.Workload, want.TokenHash)
	} else {
		ask.Token, token, err = s.tokenOf(want.TokenHash, alone)
		ask.Credential = s.subjects.CredentialOf(ask.Token)
	}
	if err != nil {
		return sysapi.Asked{}, err
	}
	if ask.WrapSec, err = wrapSeconds(want.Wrap, want.TokenHash); err != nil {
		return sysapi.Asked{}, err
	}
	if err := s.proposeWithRetry(ctx, &directory.Command{RequestPrincipal: &ask}); err != nil {
		return sysapi.Asked{}, err
	}
	view = s.cluster.Directory()
	waits := view.RequestNamed(want.Name) // the stored request has the grant's lists normalized
	if waits == nil || waits.Token != ask.Token || waits.Workload != ask.Workload {
		return sysapi.Asked{}, cloakroom.Because(cloakroom.ErrConflict, "somebody took the request back, or approved it")
	}
	if !alone {
		return sysapi.Asked{Name: want.Name, Hash: hashText(view.RequestHash(waits)), Expires: formatUnix(waits.Expires)}, nil
	}
	err = s.proposeWithRetry(ctx, &directory.Command{ApprovePrincipal: &directory.ApprovePrincipal{
		Name: want.Name, Hash: view.RequestHash(waits), By: caller, At: now.Unix()}})
	if errors.Is(err, cloakroom.ErrOutcomeUnknown) && token != "" {
		return sysapi.Asked{}, cloakroom.Because(err, "if it is in the list of principals now, its token is lost: revoke it and ask for another name")
	}
	if err != nil {
		return sysapi.Asked{}, err
	}
	return sysapi.Asked{Name: want.Name, Token: token}, nil
}

// newGrant returns the grant that want asks for, with the default budgets for erasures and changes. A request that
// repeats a stored principal or a waiting request gets none that those lack, because it would no longer match.
func newGrant(view *directory.View, now time.Time, want *sysapi.Grant) (directory.Grant, error) {
	asNamed, err := grantFrom(view, now, want)
	if err != nil {
		return asNamed, err
	}
	repeats := func(earlier *directory.Grant) bool {
		g := asNamed
		keepExpiry(&g, earlier, want.Expires)
		keepChosenBudgets(&g, earlier)
		return g.Hash() == earlier.Hash()
	}
	if p := view.PrincipalNamed(want.Name); p != nil && repeats(&p.Grant) {
		return asNamed, nil
	}
	if r := view.RequestNamed(want.Name); r != nil && r.Expires > now.Unix() && repeats(&r.Grant) {
		return asNamed, nil
	}
	grants.AddDefaultBudgets(want)
	return grantFrom(view, now, want)
}

// checkExisting returns a conflict unless p is what the request want would create. grant is the parsed want.
func (s *Service) checkExisting(p *directory.Principal, want *sysapi.Grant, grant directory.Grant) error {
	differs := func(how string) error { return cloakroom.Because(cloakroom.ErrConflict, p.Name+" exists, but "+how) }
	const rotate = ": 'cloakroom principals rotate' gives it a new one, and its --help shows the steps"
	now := s.cluster.Now().Unix()
	keepExpiry(&grant, &p.Grant, want.Expires)
	keepChosenBudgets(&grant, &p.Grant)
	switch state := principalState(p, now); {
	case state != "live":
		return differs("is " + state)
	case grant.Hash() != p.Grant.Hash():
		return differs("with another grant: 'cloakroom principals list' shows it, and 'cloakroom principals update' changes it")
	case want.Workload != p.Workload.String():
		return differs("with another workload or token" + rotate)
	case want.Workload != "":
		return nil
	case want.TokenHash == "":
		return differs("its token is missing and cannot be shown again" + rotate)
	}
	hash, _, err := s.tokenOf(want.TokenHash, false)
	if err != nil {
		return err
	}
	credential, has := s.subjects.CredentialOf(hash), p.Credential
	if want.Wrap != "" {
		has = p.Wrap.Credential
	}
	switch {
	case subtle.ConstantTimeCompare(credential[:], has[:]) != 1, want.Wrap == "" && p.Wrapped():
		return differs("with another token or code" + rotate)
	case p.Wrapped() && p.Wrap.Ends <= now:
		return differs("its code has expired" + rotate)
	}
	return nil
}

// keepExpiry caps g's expiry at earlier's if requested is a duration. Otherwise a repeated request would not match.
func keepExpiry(g, earlier *directory.Grant, requested string) {
	if _, err := dates.ParseDuration(requested); err == nil && earlier.Expires != 0 {
		g.Expires = min(g.Expires, earlier.Expires)
	}
}

// keepChosenBudgets gives g earlier's budgets for reads if they have the same numbers. An update stores a default
// budget as a chosen one, and a repeated request would then not match.
func keepChosenBudgets(g, earlier *directory.Grant) {
	sameNumbers := func(a, b directory.Budget) bool { return a.People == b.People && a.Seconds == b.Seconds }
	if slices.EqualFunc(g.Budgets, earlier.Budgets, sameNumbers) {
		g.Budgets = earlier.Budgets
	}
}

// tokenOf parses the hash of a bearer token that its future holder has generated. Without a hash it generates
// a token, if mayGenerate is set. A grant that needs two people gets none, because neither of them may see its token.
func (s *Service) tokenOf(hash string, mayGenerate bool) (digest directory.Digest, token string, err error) {
	switch {
	case hash != "":
		if digest.UnmarshalText([]byte(strings.TrimPrefix(hash, hashPrefix))) != nil {
			return digest, "", cloakroom.Because(cloakroom.ErrMalformed, "token_hash is sha256: and 64 hex digits, the SHA-256 of a token")
		}
		return digest, "", nil
	case !mayGenerate:
		return digest, "", cloakroom.Because(cloakroom.ErrSchema,
			"the hash of its token is missing (token_hash, --token-hash): such a grant takes two people, and neither may have its token. Its future holder draws it, with 'cloakroom principals token FILE', and tells you its hash")
	}
	secret, err := GenerateToken(s.cfg.Memory)
	if err != nil {
		return digest, "", err
	}
	defer secret.Destroy()
	secret.Use(func(b []byte) { digest, token = securemem.SHA256(b), string(b) })
	return digest, token, nil
}

// Approve approves the request for a principal. It is idempotent.
func (s *Service) Approve(ctx context.Context, caller, name, hash string) error {
	var digest directory.Digest
	if digest.UnmarshalText([]byte(strings.TrimPrefix(hash, hashPrefix))) != nil {
		return cloakroom.Because(cloakroom.ErrMalformed, "the hash is sha256: and 64 hex digits, as the list of requests shows it")
	}
	return s.proposeWithRetry(ctx, &directory.Command{ApprovePrincipal: &directory.ApprovePrincipal{
		Name: name,
		Hash: digest,
		By:   caller,
		At:   s.cluster.Now().Unix(),
	}})
}

// proposeWithRetry proposes an idempotent command, and repeats it as long as its outcome is unknown.
func (s *Service) proposeWithRetry(ctx context.Context, cmd *directory.Command) error {
	for {
		err := s.propose(ctx, cmd)
		if !errors.Is(err, cloakroom.ErrOutcomeUnknown) || ctx.Err() != nil {
			return err
		}
	}
}

// Suspend suspends a principal, or with resume lifts the suspension.
func (s *Service) Suspend(ctx context.Context, caller, name string, resume bool) error {
	view := s.cluster.Directory()
	if p := view.PrincipalNamed(name); resume && p != nil && p.Suspended && !p.Revoked && view.Settings.Strict && view.RegrantNeedsSecond(p) {
		action := s.actionOn(view, p, &p.Grant, directory.KindResume, caller, "Resume "+name+", with the token that it has.")
		if err := approval.Require(ctx, s.cluster, s.cluster.LatestNow(), action); err != nil {
			return err
		}
	}
	return s.proposeAndWait(ctx, &directory.Command{SuspendPrincipal: &directory.SuspendPrincipal{Name: name, By: caller, Suspended: !resume}})
}

// Revoke permanently revokes a principal, or withdraws the request for one.
func (s *Service) Revoke(ctx context.Context, caller, name string) error {
	return s.proposeAndWait(ctx, &directory.Command{RevokePrincipal: &directory.RevokePrincipal{Name: name, By: caller}})
}

// proposeAndWait proposes a change of rights and waits until no node uses the old rights. A repeated call
// also waits, even if the command changes nothing.
func (s *Service) proposeAndWait(ctx context.Context, cmd *directory.Command) error {
	if err := s.propose(ctx, cmd); err != nil {
		return err
	}
	return s.waitForViews(ctx)
}

// waitForViews waits until no node uses an older view of the directory than this node's.
func (s *Service) waitForViews(ctx context.Context) error {
	if err := s.cluster.SettleView(ctx, s.cluster.Directory().Epoch); err != nil {
		if errors.Is(err, cloakroom.ErrOutcomeUnknown) {
			return cloakroom.Because(err, "it is in force, and a node that does not answer may go by what was before for up to half a minute: ask again to be told when it does not")
		}
		return err
	}
	return nil
}

// propose proposes a command to the directory, and converts the result to an error.
func (s *Service) propose(ctx context.Context, cmd *directory.Command) error {
	if err := s.cfg.Stage.Unsealed(); err != nil {
		return err
	}
	result, err := s.cluster.ProposeDirectory(ctx, cmd)
	if err != nil {
		return err
	}
	return refusalOf(result)
}

// refusalOf converts a result of the directory to the error for the caller, or nil.
func refusalOf(result directory.Result) (err error) {
	switch result.Code {
	case directory.Done, directory.Already:
		return nil
	case directory.Denied:
		err = cloakroom.ErrDenied
	case directory.NotFound:
		err = cloakroom.ErrNoPrincipal
	case directory.Invalid:
		err = cloakroom.ErrSchema
	case directory.Malformed:
		return result.Err()
	default:
		err = cloakroom.ErrConflict
	}
	return cloakroom.Because(err, result.Detail)
}

// Principals lists all principals, including revoked ones, sorted by name.
func (s *Service) Principals(context.Context) ([]sysapi.Principal, error) {
	view, now := s.cluster.Directory(), s.cluster.Now().Unix()
	list := make([]sysapi.Principal, len(view.Principals))
	for i, p := range view.Principals {
		list[i] = sysapi.Principal{Grant: namedGrant(view, p.Name, &p.Grant), State: principalState(p, now), Tokens: tokensOf(p, now)}
		list[i].Workload = p.Workload.String()
		list[i].Used = budgetUse(s.cluster.Budgets().Spending(), p)
		if !p.Revoked {
			list[i].Warnings = slices.Concat(grantWarnings(view, p), unsafeWarnings(view, p), overdrawn(p, list[i].Used))
		}
	}
	return list, nil
}

// principalStates lists the results of principalState.
var principalStates = [...]string{"live", "suspended", "expired", "revoked"}

// principalState returns the state of p at now, in unix seconds.
func principalState(p *directory.Principal, now int64) string {
	switch {
	case p.Revoked:
		return "revoked"
	case p.Suspended:
		return "suspended"
	case principalExpired(p, now):
		return "expired"
	}
	return "live"
}

func principalExpired(p *directory.Principal, now int64) bool {
	return p.Grant.Expires != 0 && p.Grant.Expires <= now
}

// Requests lists the requests for principals that wait for approval, sorted by name.
func (s *Service) Requests(context.Context) ([]sysapi.Request, error) {
	view, now := s.cluster.Directory(), s.cluster.Now().Unix()
	list := []sysapi.Request{}
	for _, q := range view.Requests {
		if q.Expires > now {
			grant := namedGrant(view, q.Name, &q.Grant)
			approved := &directory.Principal{Name: q.Name, Grant: q.Grant, Workload: q.Workload, Request: view.RequestHash(q), Seconded: true}
			warnings := append(grantWarnings(view, approved), unsafeWarnings(view, approved)...)
			if q.Workload.IsZero() {
				grant.TokenHash, grant.Wrap = hashText(q.Token), wrapText(q.WrapSec)
			} else {
				grant.Workload = q.Workload.String()
				warnings = append(warnings, describeBinding(view, q.Workload))
			}
			list = append(list, sysapi.Request{
				Principal: grant,
				Warnings:  warnings,
				Hash:      hashText(approved.Request),
				By:        q.By,
				At:        formatUnix(q.At),
				Expires:   formatUnix(q.Expires),
			})
		}
	}
	return list, nil
}

// hashPrefix begins the text of a request's hash.
const hashPrefix = "sha256:"

func hashText(d directory.Digest) string {
	text, err := d.MarshalText()
	if err != nil {
		panic("a digest that can't be written") // it is an array
	}
	return hashPrefix + string(text)
}

// GenerateToken generates a bearer token: 32 random bytes in base64url.
func GenerateToken(memory *securemem.Memory) (*securemem.Secret, error) {
	const random = 32
	token, err := memory.NewSecret(base64.RawURLEncoding.EncodedLen(random))
	if err != nil {
		return nil, fmt.Errorf("draw token: %w", err)
	}
	token.Use(func(to []byte) {
		var b [random]byte
		_, err = io.ReadFull(rand.Reader, b[:])
		base64.RawURLEncoding.Encode(to, b[:])
		clear(b[:])
	})
	if err != nil {
		return nil, fmt.Errorf("draw token: %w", err)
	}
	return token, nil
}
