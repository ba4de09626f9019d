package admin

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/sysapi"
	"cloakroom/node/approval"
	"cloakroom/securemem"
)

// requestLife is how long a request waits for its approval.
const requestLife = 7 * 24 * time.Hour

// Ask asks for a principal. Where nobody else has to approve it, it is approved
// immediately, in the name of the caller; only there the node may draw its token.
func (d *Desk) Ask(ctx context.Context, caller string, want sysapi.Grant) (sysapi.Asked, error) {
	view := d.cluster.Directory()
	grant, err := d.grantFrom(view, &want)
	if err != nil {
		return sysapi.Asked{}, err
	}
	alone := !view.NeedsSecond(&grant)
	hash, token, err := d.tokenOf(want.TokenHash, alone)
	if err != nil {
		return sysapi.Asked{}, err
	}
	now := d.cluster.Now()
	ask := directory.Request{Name: want.Name, Grant: grant, Token: hash, Credential: d.callers.CredentialOf(hash),
		By: caller, At: now.Unix(), Expires: now.Add(requestLife).Unix()}
	if ask.WrapSec, err = wrapSeconds(view, want.Wrap, want.TokenHash); err != nil {
		return sysapi.Asked{}, err
	}
	if err := d.insist(ctx, &directory.Command{RequestPrincipal: &ask}); err != nil {
		return sysapi.Asked{}, err
	}
	view = d.cluster.Directory()
	waits := view.RequestNamed(want.Name) // the lists of its grant in their order
	if waits == nil || waits.Token != hash {
		return sysapi.Asked{}, cloakroom.Because(cloakroom.ErrConflict, "somebody took the request back, or approved it")
	}
	if !alone {
		return sysapi.Asked{Name: want.Name, Hash: hashText(view.RequestHash(waits)), Expires: moment(waits.Expires)}, nil
	}
	err = d.insist(ctx, &directory.Command{ApprovePrincipal: &directory.ApprovePrincipal{
		Name: want.Name, Hash: view.RequestHash(waits), By: caller, At: now.Unix()}})
	if errors.Is(err, cloakroom.ErrOutcomeUnknown) && token != "" {
		return sysapi.Asked{}, cloakroom.Because(err, "if it is in the list of principals now, its token is lost: revoke it and ask for another name")
	}
	if err != nil {
		return sysapi.Asked{}, err
	}
	return sysapi.Asked{Name: want.Name, Token: token}, nil
}

// tokenOf reads the hash of the token that whoever is to have it has drawn.
// Without one it draws a token, but only where nobody else has to approve the
// grant: what takes two people must not end up with one of them.
func (d *Desk) tokenOf(hash string, alone bool) (digest directory.Digest, token string, err error) {
	switch {
	case hash != "":
		if digest.UnmarshalText([]byte(strings.TrimPrefix(hash, hashPrefix))) != nil {
			return digest, "", cloakroom.Because(cloakroom.ErrMalformed, "token_hash is sha256: and 64 hex digits, the SHA-256 of a token")
		}
		return digest, "", nil
	case !alone:
		return digest, "", cloakroom.Because(cloakroom.ErrSchema,
			"the hash of its token is missing (token_hash, --token-hash): such a grant takes two people, and neither may have its token. Its future holder draws it, with 'cloakroom principals token FILE', and tells you its hash")
	}
	secret, err := DrawToken(d.cfg.Memory)
	if err != nil {
		return digest, "", err
	}
	defer secret.Destroy()
	secret.Use(func(b []byte) { digest, token = sha256.Sum256(b), string(b) })
	return digest, token, nil
}

// Approve puts a request into force. It can be said again.
func (d *Desk) Approve(ctx context.Context, caller, name, hash string) error {
	var digest directory.Digest
	if digest.UnmarshalText([]byte(strings.TrimPrefix(hash, hashPrefix))) != nil {
		return cloakroom.Because(cloakroom.ErrMalformed, "the hash is sha256: and 64 hex digits, as the list of requests shows it")
	}
	// The directory refuses this too, but only from level 1 on.
	if view, now := d.cluster.Directory(), d.cluster.Now().Unix(); view.RequestNamed(name) != nil && !view.Accessor(caller, now) && view.Officers(now) >= 2 {
		return cloakroom.Because(cloakroom.ErrDenied, "two principals have the action access, so one of them must approve")
	}
	return d.insist(ctx, &directory.Command{ApprovePrincipal: &directory.ApprovePrincipal{Name: name, Hash: digest, By: caller, At: d.cluster.Now().Unix()}})
}

// insist has the directory carry out a command that can be sent again, and
// sends it again as long as nobody knows what became of it.
func (d *Desk) insist(ctx context.Context, cmd *directory.Command) error {
	for {
		err := d.direct(ctx, cmd)
		if !errors.Is(err, cloakroom.ErrOutcomeUnknown) || ctx.Err() != nil {
			return err
		}
	}
}

// Suspend shuts a principal out, or lets it in again.
func (d *Desk) Suspend(ctx context.Context, caller, name string, resume bool) error {
	view := d.cluster.Directory()
	if p := view.PrincipalNamed(name); resume && p != nil && p.Suspended && !p.Revoked && view.Settings.Strict && view.TakesTwo(p) {
		action := actionOn(view, p, directory.KindResume, caller, "Resume "+name+", with the token that it has.")
		if err := approval.Require(ctx, d.cluster, d.cluster.LatestNow(), action); err != nil {
			return err
		}
	}
	return d.takeAway(ctx, &directory.Command{SuspendPrincipal: &directory.SuspendPrincipal{Name: name, By: caller, Suspended: !resume}})
}

// Revoke ends a principal, or takes back the request for one.
func (d *Desk) Revoke(ctx context.Context, caller, name string) error {
	return d.takeAway(ctx, &directory.Command{RevokePrincipal: &directory.RevokePrincipal{Name: name, By: caller}})
}

// takeAway changes rights and waits until no node goes by what they were. It
// can be asked again: what is so already is waited for all the same.
func (d *Desk) takeAway(ctx context.Context, cmd *directory.Command) error {
	if err := d.direct(ctx, cmd); err != nil {
		return err
	}
	return d.settle(ctx)
}

// settle waits until no node goes by an older view than this node's.
func (d *Desk) settle(ctx context.Context) error {
	if err := d.cluster.SettleView(ctx, d.cluster.Directory().Epoch); err != nil {
		if errors.Is(err, cloakroom.ErrOutcomeUnknown) {
			return cloakroom.Because(err, "it is in force, and a node that does not answer may go by what was before for up to half a minute: ask again to be told when it does not")
		}
		return err
	}
	return nil
}

// direct has the directory carry out a command, and says to the caller what it
// said.
func (d *Desk) direct(ctx context.Context, cmd *directory.Command) error {
	if err := d.cfg.Stage.Unsealed(); err != nil {
		return err
	}
	result, err := d.cluster.ProposeDirectory(ctx, cmd)
	if err != nil {
		return err
	}
	return refusalOf(result)
}

// refusalOf turns a result of the directory into what the caller hears.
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

// Principals lists all there are, revoked ones included, by name.
func (d *Desk) Principals(context.Context) ([]sysapi.Principal, error) {
	if err := d.cfg.Stage.Unsealed(); err != nil {
		return nil, err
	}
	view, now := d.cluster.Directory(), d.cluster.Now().Unix()
	list := make([]sysapi.Principal, len(view.Principals))
	for i, p := range view.Principals {
		list[i] = sysapi.Principal{Grant: namedGrant(view, p.Name, &p.Grant), State: principalState(p, now), Tokens: tokensOf(p, now)}
		list[i].Used = budgetUse(d.cluster.Budgets().Spending(), p)
		if !p.Revoked {
			list[i].Warnings = append(grantWarnings(view, p), overdrawn(p, list[i].Used)...)
		}
	}
	return list, nil
}

// principalStates are what a principal can be.
var principalStates = [...]string{"live", "suspended", "expired", "revoked"}

// principalState is what p is at that moment, in unix seconds.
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

// Requests lists what waits to be approved, by name.
func (d *Desk) Requests(context.Context) ([]sysapi.Request, error) {
	if err := d.cfg.Stage.Unsealed(); err != nil {
		return nil, err
	}
	view, now := d.cluster.Directory(), d.cluster.Now().Unix()
	var list []sysapi.Request
	for _, q := range view.Requests {
		if q.Expires > now {
			grant := namedGrant(view, q.Name, &q.Grant)
			grant.TokenHash, grant.Wrap = hashText(q.Token), wrapText(q.WrapSec)
			list = append(list, sysapi.Request{Principal: grant, Warnings: grantWarnings(view, &directory.Principal{Name: q.Name, Grant: q.Grant}),
				Hash: hashText(view.RequestHash(q)), By: q.By, At: moment(q.At), Expires: moment(q.Expires)})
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

// DrawToken draws a bearer token: 32 random bytes, base64url.
func DrawToken(memory *securemem.Memory) (*securemem.Secret, error) {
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
