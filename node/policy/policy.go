// Package policy decides what a caller may do, from the grant and the request
// alone. It owns the rules; it never sees a pseudonym, a value or the store,
// so what it answers cannot depend on whether a subject exists.
//
// [Decide] is pure and total: it has no state, reads no clock, allocates
// nothing and answers every combination of its arguments. Everything here is
// safe for concurrent use.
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
	Purposes Purposes // empty: a purpose may be named; else: one of these must be
	Issuers  Issuers  // whose names for people may be used
	Expires  int64    // unix seconds, the first second not covered; 0: never

	RequireActor bool // a call about people must say on whose behalf it is made
}

// Request is what one call asks for. What an action does not look at is
// ignored, whatever stands there.
type Request struct {
	Action  Action
	Fields  Fields           // asked for (reads) or written (deposits, updates)
	Form    Form             // reads: [Unnamed] asks for the fullest form granted
	Domain  cloakroom.Domain // deposits and searches
	Purpose Purpose
	// Issuer is that of the source which the call names, or nil.
	Issuer []byte
	// Required are fields that a read cannot do without, such as the one that is searched.
	Required Fields
	// NoFields marks a call about a person that names no field. Only its action, issuer and
	// purpose are decided here.
	NoFields bool
	HasActor bool
}

// Decision is what was allowed.
type Decision struct {
	// Fields are the fields to read or write. For a read they can be fewer
	// than were asked for: a field outside the grant is answered as if no
	// subject had it. For a write they are all that were asked for.
	Fields Fields
	// Form is the form in which values are shown; [Unnamed] unless a read.
	Form Form
}

// Decide says whether g covers r at the time now, in unix seconds.
//
// It returns [cloakroom.ErrDenied] when the grant does not cover the action,
// any field of a read, every field of a write, the form, the domain of a deposit
// or a search, or the issuer of a deposit, and when it has expired; [cloakroom.ErrPurpose] when the purpose
// is missing where the grant names some, is none of them, is not in the
// schema, or is one for which the schema declares none of the fields read.
//
// Erasures, updates and reads name no domain: whoever looks the subject up
// compares the domain found with g.Domains and treats any other as missing.
// Events name none either: of a change in any other domain nothing is told.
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
	NoActor // the request lacks it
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
	Fields Fields // of NoField and NotForPurpose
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
	case g.RequireActor && !r.HasActor && (r.Action == Rights || actions.Has(r.Action, actions.NeedsPurpose)):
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

func decideRead(g *Grant, r *Request) (Decision, Reason) {
	form := r.Form
	if form == Unnamed {
		form = g.Form
	}
	switch {
	case form == Unnamed || form > g.Form || g.Form != Plain && actions.Has(r.Action, actions.NeedsPlain):
		return Decision{}, NoForm
	case !g.coversDomain(r):
		return Decision{}, NoDomain
	}
	fields, enough := restrict(r.Fields, g.Fields, r.Required)
	if !enough {
		return Decision{Fields: fields}, NoField
	}
	if r.Purpose.Named() {
		if fields, enough = restrict(fields, r.Purpose.fields, r.Required); !enough {
			return Decision{Fields: fields}, NotForPurpose
		}
	}
	return Decision{Fields: fields, Form: form}, Allowed
}

// restrict returns the asked fields that are allowed. If a read cannot do with those, it
// returns false and the fields that are lacking.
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

func decideWrite(g *Grant, r *Request) (Decision, Reason) {
	switch lacking := r.Fields.Without(g.Fields); {
	case !lacking.Empty():
		return Decision{Fields: lacking}, NoField
	case !g.coversDomain(r):
		return Decision{}, NoDomain
	case r.Action == Deposit && !g.coversIssuer(r):
		return Decision{}, NoIssuer
	}
	return Decision{Fields: r.Fields}, Allowed
}

func (g *Grant) coversDomain(r *Request) bool {
	return !actions.Has(r.Action, actions.NamesDomain) || g.Domains.Has(r.Domain)
}

func (g *Grant) coversIssuer(r *Request) bool { return r.Issuer == nil || g.Issuers.Has(r.Issuer) }

// coversPurpose holds the purpose against the grant: a grant that names
// purposes wants one of them, any other takes what the schema knows or none.
func (g *Grant) coversPurpose(r *Request) bool {
	return (g.Purposes.Empty() || g.Purposes.Has(r.Purpose.number)) && r.Purpose.number != unknownPurpose
}
