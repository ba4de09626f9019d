// Package policy decides what a caller may do, from the grant and the request alone. It never sees a pseudonym, a
// value or the store, so a decision cannot depend on whether a subject exists.
//
// Compile a [Grant] once for each view of the directory. Describe each call as a [Request] and pass both to
// [Decide]. If Decide refuses, [Explain] gives the reason.
//
// Decide has no state, reads no clock, allocates nothing and accepts every combination of arguments. Everything
// here is safe for concurrent use.
package policy

import (
	"cloakroom"
	"cloakroom/internal/actions"
)

// Grant is what one principal may do. The zero Grant covers nothing.
//
// A Grant is compiled once from the directory and then only read.
type Grant struct {
	Actions  actions.Set
	Fields   Fields   // fields that may be read or written
	Form     Form     // the fullest form of a value that may be read
	Domains  Domains  // subjects of these domains only
	Purposes Purposes // a call must name one of these; empty: a purpose is optional
	Issuers  Issuers  // the issuers whose sources a call may name
	Expires  int64    // unix seconds, the first second not covered; 0: never

	RequireActor bool // a call about people must say on whose behalf it is made
}

// Request describes one call. Members that do not apply to its action are ignored.
type Request struct {
	Action  actions.Action
	Fields  Fields           // the fields that a read asks for, or that a deposit or update writes
	Form    Form             // reads: [Unnamed] asks for the fullest form granted
	Domain  cloakroom.Domain // deposits and searches
	Purpose Purpose
	// Issuer is the issuer of the source that the call names, or nil.
	Issuer []byte
	// Required are fields that a read cannot do without, such as the one that is searched.
	Required Fields
	// NoFields marks a call about a person that names no field. Only its action, issuer and
	// purpose are decided here.
	NoFields bool
	HasActor bool
}

// Decision is the part of a request that is allowed.
type Decision struct {
	// Fields are the fields to read or write. For a read they can be fewer
	// than were asked for: a field outside the grant is answered as if no
	// subject had it. For a write they are all that were asked for.
	Fields Fields
	// Form is the form in which values are shown; [Unnamed] unless a read.
	Form Form
}

// Decide decides whether g covers r at the time now, in Unix seconds.
//
// It returns [cloakroom.ErrDenied] if the grant has expired, requires an actor that r lacks, or does not cover:
//
//   - the action, the form, or the issuer of a source
//   - at least one field of a read, and all its required fields
//   - every field of a write
//   - the domain of a deposit or a search
//
// It returns [cloakroom.ErrPurpose] if the grant lists purposes and r names none of them, if the purpose is not in
// the schema, or if the schema does not declare it for any field of a read or for one of the required fields.
//
// Erasures, updates, reads and events name no domain. The caller of Decide must compare each subject's domain with
// g.Domains, and treat a subject of any other domain as missing.
func Decide(g *Grant, r *Request, now int64) (Decision, error) {
	decision, reason := decide(g, r, now)
	switch reason {
	case Allowed:
		return decision, nil
	case NoPurpose, NotForPurpose:
		return Decision{}, cloakroom.ErrPurpose
	}
	return Decision{}, cloakroom.ErrDenied
}

// Reason says why a request is refused.
type Reason uint8

// The reasons. Most name what the grant lacks.
const (
	Allowed Reason = iota
	Expired
	NoAction
	NoActor // the grant requires an actor, and the request has none
	NoPurpose
	NoForm
	NoDomain
	NoIssuer
	NoField
	NotForPurpose // the schema does not declare the fields for the purpose
)

// Denial explains a refusal.
type Denial struct {
	Reason Reason
	Fields Fields // the refused fields, if Reason is NoField or NotForPurpose
}

// Explain returns why [Decide] refuses r.
func Explain(g *Grant, r *Request, now int64) Denial {
	decision, reason := decide(g, r, now)
	return Denial{reason, decision.Fields}
}

// decide returns a decision, or a reason with the fields that it is about.
func decide(g *Grant, r *Request, now int64) (Decision, Reason) {
	switch {
	case g.Expires != 0 && now >= g.Expires:
		return Decision{}, Expired
	case !g.Actions.Has(r.Action):
		return Decision{}, NoAction
	case g.RequireActor && !r.HasActor && isAboutPeople(r.Action):
		return Decision{}, NoActor
	case r.NoFields && !g.coversIssuer(r):
		return Decision{}, NoIssuer
	case !r.NoFields && !actions.Has(r.Action, actions.NeedsPurpose):
		return Decision{}, Allowed // the schema, the node, events: no value, so no field, form or purpose
	case !g.coversPurpose(r):
		return Decision{}, NoPurpose
	case r.NoFields:
		return Decision{}, Allowed
	case actions.Has(r.Action, actions.ReadsValues):
		return decideRead(g, r)
	case actions.Has(r.Action, actions.WritesValues):
		return decideWrite(g, r)
	}
	return Decision{}, Allowed
}

// isAboutPeople reports whether a grant that requires an actor requires one for this action.
func isAboutPeople(action actions.Action) bool {
	return action == actions.Rights || actions.Has(action, actions.NeedsPurpose)
}

// decideRead narrows a read to the fields that both the grant and the purpose allow.
func decideRead(g *Grant, r *Request) (Decision, Reason) {
	form := r.Form
	if form == Unnamed {
		form = g.Form
	}
	switch {
	case !g.coversForm(form, r.Action):
		return Decision{}, NoForm
	case !g.coversDomain(r):
		return Decision{}, NoDomain
	}
	fields, enough := restrict(r.Fields, g.Fields, r.Required)
	if !enough {
		return Decision{Fields: fields}, NoField
	}
	if r.Purpose.Named() {
		fields, enough = restrict(fields, r.Purpose.fields, r.Required)
		if !enough {
			return Decision{Fields: fields}, NotForPurpose
		}
	}
	return Decision{Fields: fields, Form: form}, Allowed
}

// restrict returns the asked fields that are allowed. If none is, or a required field is not, it returns the
// lacking fields and false.
func restrict(asked, allowed, required Fields) (Fields, bool) {
	fields := asked.And(allowed)
	if lacking := required.Without(fields); !lacking.Empty() {
		return lacking, false
	}
	if fields.Empty() {
		return asked, false
	}
	return fields, true
}

// decideWrite allows all of a write or none of it, because a narrowed write would lose data.
func decideWrite(g *Grant, r *Request) (Decision, Reason) {
	lacking := r.Fields.Without(g.Fields)
	switch {
	case !lacking.Empty():
		return Decision{Fields: lacking}, NoField
	case !g.coversDomain(r):
		return Decision{}, NoDomain
	case r.Action == actions.Deposit && !g.coversIssuer(r):
		return Decision{}, NoIssuer
	}
	return Decision{Fields: r.Fields}, Allowed
}

// coversForm reports whether the grant allows the action to show values in that form. A search needs a grant for plain
// values, because repeated queries would spell out a masked one.
func (g *Grant) coversForm(form Form, action actions.Action) bool {
	if form == Unnamed || form > g.Form {
		return false
	}
	return g.Form == Plain || !actions.Has(action, actions.NeedsPlain)
}

// coversDomain reports whether the grant allows r's domain. An action that names no domain passes: the caller of
// [Decide] checks each subject's domain after the look-up.
func (g *Grant) coversDomain(r *Request) bool {
	return !actions.Has(r.Action, actions.NamesDomain) || g.Domains.Has(r.Domain)
}

func (g *Grant) coversIssuer(r *Request) bool { return r.Issuer == nil || g.Issuers.Has(r.Issuer) }

// coversPurpose reports whether the grant allows r's purpose. A grant with purposes requires one of them. Any
// other grant allows every purpose of the schema, or none.
func (g *Grant) coversPurpose(r *Request) bool {
	if r.Purpose.number == unknownPurpose {
		return false
	}
	return g.Purposes.Empty() || g.Purposes.Has(r.Purpose.number)
}
