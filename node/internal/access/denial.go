package access

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/node/internal/gate"
	"cloakroom/node/internal/policy"
)

// ErrNoDomain refuses a domain that the grant lacks or that does not exist, so that callers cannot probe for domains.
var ErrNoDomain = cloakroom.Because(cloakroom.ErrDenied, "the grant lacks this domain")

// explain adds to a denial what the grant lacks. It repeats nothing that the caller sent.
func (r *Rules) explain(entry *gate.Entry, why error) error {
	var explained *cloakroom.Refusal
	p := r.View.PrincipalNamed(entry.Principal)
	if p == nil || errors.As(why, &explained) || !errors.Is(why, cloakroom.ErrDenied) && !errors.Is(why, cloakroom.ErrPurpose) {
		return why
	}
	if entry.Target == TargetBrowser { // a browser learns nothing about the minter's grant
		return cloakroom.Because(why, "the browser grant does not cover this, or its minter no longer may")
	}
	if detail := r.lacks(p, entry.Needs(), entry.Denial); detail != "" {
		return cloakroom.Because(why, detail)
	}
	return why
}

func (r *Rules) lacks(p *directory.Principal, action actions.Action, d policy.Denial) string {
	g := &p.Grant
	if r.View.Settings.Strict && r.View.MadeAlone(p) && (d.Reason == policy.NoAction && slices.Contains(g.Actions, action) ||
		d.Reason == policy.NoIssuer && (g.AllIssuers || len(g.Issuers) > 0)) {
		return "one person made this principal, so it only adds people: a second one must approve 'cloakroom principals confirm " + p.Name + "'"
	}
	switch d.Reason {
	case policy.Expired:
		return "the grant has expired"
	case policy.NoAction:
		return "it takes a grant with the action " + string(action)
	case policy.NoActor:
		return "the grant requires the header Cloakroom-Actor, which says on whose behalf the call is made"
	case policy.NoPurpose:
		if len(g.Purposes) == 0 {
			return "name a purpose that the schema declares, or none"
		}
		return "name a purpose that the grant has and the schema declares, with the header Cloakroom-Purpose; the grant has " + JoinNames(g.Purposes)
	case policy.NoForm:
		return "the grant lacks this form: the call needs plain, and the grant has masked"
	case policy.NoDomain:
		return ErrNoDomain.(*cloakroom.Refusal).Text
	case policy.NoIssuer:
		return "the grant lacks this issuer, which must match letter by letter; it has " + JoinNames(g.Issuers)
	case policy.NoField:
		if g.AllFields && d.Fields == r.SignIn {
			return "a grant for all fields leaves out sign_in, which holds the gateway's sign-outs: leave that field out of the call"
		}
		return NotForFields(action, JoinNames(r.Names(d.Fields)))
	case policy.NotForPurpose:
		return "name another purpose: the schema does not declare " + r.fieldList(d.Fields) + " for this one"
	}
	return ""
}

func NotForFields(action actions.Action, names string) string {
	return "the grant has the action " + string(action) + ", but not for these fields: " + names
}

// fieldList names fields for a sentence.
func (r *Rules) fieldList(fields policy.Fields) string {
	names := r.Names(fields)
	if len(names) == 1 {
		return "the field " + names[0]
	}
	return "the fields " + JoinNames(names)
}

// JoinNames joins the first few names.
func JoinNames(names []string) string {
	const few = 8
	switch {
	case len(names) == 0:
		return "none"
	case len(names) > few:
		return fmt.Sprintf("%s and %d more", strings.Join(names[:few], ", "), len(names)-few)
	}
	return strings.Join(names, ", ")
}
