package directory

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"slices"

	"cloakroom/internal/actions"
	"cloakroom/internal/signin"
)

// KindGrant is the kind of the approval to widen a grant.
const KindGrant = "grant"

// UpdateGrant replaces the grant of a principal, which keeps its bearer token. It needs cluster level 2.
type UpdateGrant struct {
	Name  string `json:"name"`
	Was   Digest `json:"was"` // the [Grant.Hash] of the grant that it replaces
	Grant Grant  `json:"grant"`
	// LifeSec is set if the expiry was given as a duration from now. The approval then covers the
	// duration instead of the expiry, because the expiry differs when the requester repeats the call.
	LifeSec int64  `json:"life_sec,omitempty"`
	By      string `json:"by"`
}

// Hash returns the hash that identifies the grant.
func (g Grant) Hash() Digest { return hashOf(g.Normal()) }

func hashOf(value any) Digest {
	text, err := json.Marshal(value)
	if err != nil {
		panic("directory: hash a value: " + err.Error()) // callers pass only strings and numbers
	}
	return sha256.Sum256(text)
}

// Content returns the hash that a second person approves. It covers the principal's credential, so that
// nobody can substitute their own bearer token after the approval.
func (u UpdateGrant) Content(p *Principal) Digest {
	u.Grant = u.Grant.Normal()
	if u.LifeSec > 0 {
		u.Grant.Expires = 0
	}
	return hashOf([]any{u, p.Credential})
}

// Widens reports whether g allows anything that old refuses.
func (g *Grant) Widens(old *Grant) bool {
	return exceeds(g.Actions, false, old.Actions, false) ||
		exceeds(g.Fields, g.AllFields, old.Fields, old.AllFields) ||
		exceeds(g.Domains, g.AllDomains, old.Domains, old.AllDomains) ||
		exceeds(g.Issuers, g.AllIssuers, old.Issuers, old.AllIssuers) ||
		exceeds(g.Purposes, len(g.Purposes) == 0, old.Purposes, len(old.Purposes) == 0) ||
		g.Form == FormPlain && old.Form != FormPlain ||
		old.Expires != 0 && (g.Expires == 0 || g.Expires > old.Expires) ||
		old.RequireActor && !g.RequireActor || g.loosens(old)
}

// widens is [Grant.Widens] under the schema of v, where a grant for all fields leaves out the gateway's field.
func (v *View) widens(g, old *Grant) bool {
	f := v.Schema.Field([]byte(signin.Field))
	if !v.Features().SignInByName() || f == nil || !signin.IsField(f.Name, f.Purposes) {
		return g.Widens(old)
	}
	gainsField := slices.Contains(g.Fields, f.Number) && !slices.Contains(old.Fields, f.Number)
	return gainsField || g.Widens(old)
}

func (g *Grant) loosens(old *Grant) bool {
	return looser(g.Budgets, old.Budgets) || looser(g.ActorBudgets, old.ActorBudgets) ||
		looser(g.EraseBudgets, old.EraseBudgets) || looser(g.ChangeBudgets, old.ChangeBudgets) || g.EraseDelay() < old.EraseDelay()
}

// exceeds reports whether a set has a member that the old set lacks. all means every member.
func exceeds[T comparable](list []T, all bool, old []T, oldAll bool) bool {
	return !oldAll && (all || slices.ContainsFunc(list, func(item T) bool { return !slices.Contains(old, item) }))
}

// withGrant returns a copy of p with the grant g. If the old grant needed a second person, the copy is
// marked Seconded, so that it does not count as created by one person when g drops those actions.
func (p Principal) withGrant(g Grant) *Principal {
	p.Seconded = p.Seconded || actions.Any(p.Grant.Actions, actions.NeedsSecond)
	p.Grant = g.Normal()
	return &p
}

// UpdateNeedsSecond reports whether a second person must approve that p gets the grant g.
func (v *View) UpdateNeedsSecond(p *Principal, g *Grant) bool {
	return !v.Settings.SinglePerson && (g.loosens(&p.Grant) || v.widens(g, &p.Grant) && v.RegrantNeedsSecond(p.withGrant(*g)))
}

// CheckUpdate returns the result that cmd would have once it is approved.
func (v *View) CheckUpdate(cmd *UpdateGrant) Result {
	old := v.PrincipalNamed(cmd.Name)
	if old == nil {
		return notFound("no such principal")
	}
	p := old.withGrant(cmd.Grant)
	p.Suspended, p.Revoked = false, false
	changesDuty := slices.ContainsFunc(actions.With(actions.Duty), func(a actions.Action) bool { return p.Grant.has(a) != old.Grant.has(a) })
	switch fault := p.fault(v); {
	case !v.liveAccessor(cmd.By):
		return denied("this takes a principal with the action access")
	case old.Revoked:
		return conflict("the principal was revoked")
	case p.Grant.Hash() == old.Grant.Hash():
		return already()
	case cmd.Was != old.Grant.Hash():
		return conflict("somebody has just changed the grant: look at it, and repeat the command")
	case fault != "":
		return invalid("principal: " + fault)
	case changesDuty: // otherwise one person could hold two duties, one after the other
		return invalid("an update cannot add or remove operate, access, custody or audit: create another principal")
	case p.Grant.Parted() != "":
		return invalid(p.Grant.Parted())
	case p.Grant.Expires != 0 && v.isLastAccessor(old):
		return conflict("it is the last one with the action access, so it cannot expire: make another one first")
	}
	return Result{}
}

// Updated returns the principal that old becomes with the grant g.
func (v *View) Updated(old *Principal, g *Grant) *Principal {
	p := old.withGrant(*g)
	if v.UpdateNeedsSecond(old, &p.Grant) {
		p.Seconded = p.Seconded || v.NeedsSecond(&p.Grant)
	} else if v.widens(&p.Grant, &old.Grant) && !v.Settings.SinglePerson {
		p.Seconded, p.Request = false, cmp.Or(p.Request, old.Grant.Hash()) // as if one person had created it
	}
	return p
}

func updateGrant(next *View, cmd *UpdateGrant) Result {
	if result := next.CheckUpdate(cmd); result.Code != Done {
		return result
	}
	at, _ := next.principalAt(cmd.Name)
	old := next.Principals[at]
	p := next.Updated(old, &cmd.Grant)
	if next.UpdateNeedsSecond(old, &p.Grant) {
		if !next.consumeApproval(KindGrant, cmd.Content(old)) {
			return denied("a wider grant needs a second person: repeat the command")
		}
		// An approval of a new bearer token was given for the old grant. Such approvals name no principal, so all are dropped.
		next.dropBelowLevel10(func(a *Approval) bool { return a.Kind == KindToken })
	}
	// Drop approvals whose descriptions showed the old grant.
	next.dropBelowLevel10(func(a *Approval) bool {
		return (a.Kind == KindResume || a.Kind == KindConfirm) && a.Content == PrincipalContent(cmd.Name)
	})
	next.replacePrincipal(at, p)
	return Result{}
}
