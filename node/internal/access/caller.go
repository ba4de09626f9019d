package access

import (
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/node/internal/gate"
	"cloakroom/node/internal/policy"
	"cloakroom/node/internal/workload"
)

// Caller is an authenticated principal under one set of rules.
type Caller struct {
	Principal   string
	Credential  directory.Digest
	Grant       policy.Grant
	stored      *directory.Grant
	AddsOnly    bool          // may create people, but not replace them
	LacksFields bool          // the caller has an action that erases, but not for all fields
	Browser     *BrowserGrant // nil unless the call uses a browser grant
	Rules       *Rules
	withheld    actions.Set        // granted actions that wait until a restore is accepted
	mintedFrom  uint64             // browser grants from earlier epochs have ended
	jwt         *workload.Identity // nil unless the call uses a JWT
}

// Under returns the same caller under the rules r. It returns false if r does not know c's bearer token,
// or if c's browser grant has ended.
func (c *Caller) Under(r *Rules) (*Caller, bool) {
	if c.jwt != nil {
		updated := r.callerOf(c.jwt)
		return updated, updated != nil && updated.Principal == c.Principal
	}
	updated, known := r.Callers[c.Credential]
	if known && c.Browser != nil {
		return updated.Narrow(c.Browser), !updated.HasEnded(c.Browser)
	}
	return updated, known
}

// grantOf compiles a grant. A purpose that no field declares any more becomes unusedPurpose. Dropping it could
// leave an empty set, which allows every purpose.
func (r *Rules) grantOf(g *directory.Grant, purposes map[string]int) policy.Grant {
	grant := policy.Grant{
		Actions: actions.NewSet(g.Actions...),
		Fields:  policy.NewFields(g.Fields...),
		Domains: policy.NewDomains(g.Domains...),
		Expires: g.Expires, RequireActor: g.RequireActor,
	}
	if g.AllFields {
		grant.Fields = grant.Fields.Or(policy.AllFields().Without(r.SignIn))
	}
	if g.AllDomains {
		grant.Domains = policy.AllDomains()
	}
	grant.Issuers = policy.NewIssuers(g.Issuers...)
	if g.AllIssuers {
		grant.Issuers = policy.AllIssuers()
	}
	grant.Form, _ = policy.ParseForm([]byte(g.Form))
	list := make([]int, 0, len(g.Purposes))
	for _, name := range g.Purposes {
		number, known := purposes[name]
		if !known {
			number = unusedPurpose
		}
		list = append(list, number)
	}
	grant.Purposes, _ = policy.NewPurposes(list...)
	return grant
}

// addTokens registers c under the credential of p's bearer token. Each earlier token that a rotation has left valid gets a copy
// of c with the same name, and so the same idempotency keys, cursors and budgets. The copy's grant expires with that token, which
// also ends its event streams.
func (r *Rules) addTokens(p *directory.Principal, c *Caller) {
	if !p.Wrapped() {
		r.addCaller(c, p.Workload)
	}
	for _, token := range p.Old {
		if token.Ends == 0 {
			continue
		}
		old := *c
		old.Credential = token.Credential
		if old.Grant.Expires == 0 || token.Ends < old.Grant.Expires {
			old.Grant.Expires = token.Ends
		}
		r.addCaller(&old, token.Workload)
	}
}

// addCaller registers c under its credential, and under w unless that is zero. A workload without a platform counts as revoked.
func (r *Rules) addCaller(c *Caller, w directory.Workload) {
	if !w.IsZero() {
		if r.View.Platform(w.Platform) == nil {
			return
		}
		r.bind(w, c)
	}
	r.Callers[c.Credential] = c
}

func (c *Caller) hasExpired(now int64) bool { return c.Grant.Expires != 0 && now >= c.Grant.Expires }

// LacksFieldsError refuses an erasure by a grant that lacks fields.
func (c *Caller) LacksFieldsError() error {
	lacking := policy.NewFields(c.Rules.Live...).Without(c.Grant.Fields)
	return cloakroom.Because(cloakroom.ErrDenied, "erasing a person takes a grant for all fields, and this one lacks "+c.Rules.fieldList(lacking))
}

// applyStrict applies the setting access.strict to c, the Caller for p. A principal that one person created alone may then only
// add people, and a grant that erases must cover all fields.
func (c *Caller) applyStrict(view *directory.View, p *directory.Principal) {
	if !view.Settings.Strict {
		return
	}
	c.AddsOnly = view.MadeAlone(p)
	if c.AddsOnly {
		c.Grant.Actions &^= actions.NewSet(actions.Update, actions.Erase, actions.ScheduleErase)
		c.Grant.Issuers = policy.NewIssuers()
	}
	c.LacksFields = !c.AddsOnly && p.Grant.Erases() && !view.CoversPerson(&p.Grant)
}

// OnlySchedules reports whether the grant may schedule erasures, but not erase at once. Such a caller must not be able to destroy
// data irreversibly in any other way either.
func (c *Caller) OnlySchedules() bool {
	return slices.Contains(c.stored.Actions, actions.ScheduleErase) && !slices.Contains(c.stored.Actions, actions.Erase)
}

// EraseDelay returns the delay of the erasures that the caller schedules.
func (c *Caller) EraseDelay() time.Duration { return c.stored.EraseDelay() }

// FirstGranted returns the first action in list that c's grant has, or list[0] if it has none of them.
func (c *Caller) FirstGranted(list ...actions.Action) actions.Action {
	return list[max(0, slices.IndexFunc(list, c.Grant.Actions.Has))]
}

// CoversAllDomains reports whether the grant covers every domain that exists.
func (c *Caller) CoversAllDomains() bool {
	for _, d := range c.Rules.View.Domains {
		if !c.Grant.Domains.Has(d.Number) {
			return false
		}
	}
	return true
}

// CoversIssuer reports whether the grant covers all issuers, or one that matches.
func (c *Caller) CoversIssuer(matches func(issuer string) bool) bool {
	return !c.AddsOnly && (c.stored.AllIssuers || slices.ContainsFunc(c.stored.Issuers, matches))
}

// SharesDomain reports whether another principal has one of the caller's domains.
func (c *Caller) SharesDomain(principal string) bool {
	p := c.Rules.View.PrincipalNamed(principal)
	return p != nil && (p.Grant.AllDomains || slices.ContainsFunc(p.Grant.Domains, c.Grant.Domains.Has))
}

// Authorize checks a request against c's grant.
func (c *Caller) Authorize(entry *gate.Entry, r *policy.Request, now int64) (policy.Decision, error) {
	if c.jwtHasExpired(now) {
		return policy.Decision{}, workload.ErrExpired
	}
	entry.ActorBudgets = c.stored.ActorBudgets
	decision, err := entry.Authorize(&c.Grant, c.stored.Budgets, r, now)
	if err != nil && c.withheld.Has(r.Action) {
		err = errRestored
	}
	return decision, err
}

var errRestored = cloakroom.Because(cloakroom.ErrUnavailable,
	"the cluster was restored from a backup, and shows or stores no value until its owners accept that later erasures are unknown")

// withholdValues removes the actions that show or store values, until a restore is accepted. The backup may
// lack erasures and blocks, and an erased person must not be read, nor a blocked source create a person.
func (c *Caller) withholdValues() {
	c.withheld = c.Grant.Actions & actions.NewSet(append(actions.With(actions.ReadsValues|actions.WritesValues), actions.Delegate)...)
	c.Grant.Actions &^= c.withheld
}

// ForRemoval returns the caller for an update that only removes values. That is allowed before a restore is
// accepted, so that erasures of fields can be repeated.
func (c *Caller) ForRemoval() *Caller {
	if !c.withheld.Has(actions.Update) {
		return c
	}
	remover, update := *c, actions.NewSet(actions.Update)
	remover.Grant.Actions, remover.withheld = c.Grant.Actions|update, c.withheld&^update
	return &remover
}

// ForRights returns the caller for a report or an erasure. There, a grant for all fields also covers the gateway's field.
func (c *Caller) ForRights() *Caller {
	if !c.stored.AllFields {
		return c
	}
	widened := *c
	widened.Grant.Fields = c.Grant.Fields.Or(c.Rules.SignIn)
	return &widened
}

// ReadsOnlyMasks reports whether the principal can read values, but only in masked form.
func (c *Caller) ReadsOnlyMasks() bool {
	return c.stored.Form == directory.FormMasked && c.stored.ReadsValues()
}

// HasEnded reports whether the browser grant g, which c has minted, is permanently invalid; see [directory.Minting].
func (c *Caller) HasEnded(g *BrowserGrant) bool { return g.Epoch(c.Credential) < c.mintedFrom }

// Narrow returns a caller that may do what both g and its minter c allow now.
func (c *Caller) Narrow(g *BrowserGrant) *Caller {
	narrowed := *c
	narrowed.Browser = g
	grant := &narrowed.Grant
	grant.Actions &= actions.NewSet(g.Kind.Action())
	if !c.Grant.Actions.Has(actions.Delegate) {
		grant.Actions = 0
	}
	grant.Fields, grant.Form = grant.Fields.And(g.Fields), min(grant.Form, g.Form)
	return &narrowed
}

// SeesOnlyDays reports whether times about a pseudonym of that domain must be truncated to days for c. The times of a
// person's flags, values and readers are the same in all domains, so exact ones would let two domains match their pseudonyms.
func (c *Caller) SeesOnlyDays(domain cloakroom.Domain) bool {
	return domain != cloakroom.DefaultDomain && !c.CoversAllDomains()
}
