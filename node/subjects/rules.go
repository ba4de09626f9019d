package subjects

import (
	"maps"
	"slices"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/node/api"
	"cloakroom/node/internal/search"
	"cloakroom/node/policy"
	"cloakroom/node/record"
)

// rules is one view of the directory, compiled for fast lookup of callers, grants, fields and purposes. It is
// immutable. Each attempt of a request uses a single rules, so it never sees half of a change.
type rules struct {
	view     *directory.View
	shown    *cluster.LeasedView // the same view, with its lease
	callers  map[directory.Digest]*caller
	minters  map[[16]byte]*caller // the callers, by the half of the credential that a browser grant carries
	purposes map[string]purpose
	fields   [policy.MaxField + 1]*field // by number, retired ones included
	declared []cloakroom.FieldNumber     // every number ever declared, ascending
	live     []cloakroom.FieldNumber
	retired  []*field
	indexed  []search.Field // the live fields with search
	unique   []*field
	maxBytes int // of the values of all live fields together
}

// field is a declared field, with its name quoted for JSON replies.
type field struct {
	directory.Field
	typ    record.Type
	quoted []byte // `"display_name":`
}

// caller is an authenticated principal under one set of rules.
type caller struct {
	name       string
	credential directory.Digest
	grant      policy.Grant
	stored     *directory.Grant
	addsOnly   bool          // may create people, but not replace them
	someFields bool          // has the action erase, but not for all fields
	browser    *browserGrant // nil unless the call uses a browser grant
	rules      *rules
}

// under returns the same caller under the rules r. It returns false if r does not know c's bearer token.
func (c *caller) under(r *rules) (*caller, bool) {
	updated, known := r.callers[c.credential]
	if known && c.browser != nil {
		updated = c.browser.narrow(updated)
	}
	return updated, known
}

// Name returns the principal's name.
func (c *caller) Name() string { return c.name }

// compile builds the rules of view.
func compile(view *directory.View) *rules {
	r := &rules{
		view:     view,
		callers:  make(map[directory.Digest]*caller, len(view.Principals)),
		purposes: make(map[string]purpose),
	}
	byPurpose := make(map[string]policy.Fields)
	for i := range view.Schema.Fields {
		f := &field{Field: view.Schema.Fields[i]}
		if f.Retired {
			f.Name = retiredName(view.Schema, &f.Field)
		}
		f.quoted = api.AppendName(nil, []byte(f.Name))
		f.typ, _ = record.ParseType(string(f.Type)) // the directory holds declared types only
		if f.Lines {
			f.typ = record.Lines
		}
		r.fields[f.Number] = f
		r.declared = append(r.declared, f.Number)
		if f.Retired {
			r.retired = append(r.retired, f)
			continue
		}
		r.live, r.maxBytes = append(r.live, f.Number), r.maxBytes+f.MaxBytes
		if f.Search != "" {
			r.indexed = append(r.indexed, f.searched(f.Search == directory.Partial))
		}
		if f.Unique {
			r.unique = append(r.unique, f)
		}
		for _, purpose := range f.Purposes {
			set := byPurpose[purpose]
			set.Add(f.Number)
			byPurpose[purpose] = set
		}
	}
	numbers := numberPurposes(byPurpose)
	for name, number := range numbers {
		r.purposes[name] = purpose{policy.NewPurpose(number, byPurpose[name]), name}
	}
	for _, p := range view.Principals {
		if p.Live() {
			c := &caller{name: p.Name, stored: &p.Grant, credential: p.Credential, grant: grantOf(&p.Grant, numbers), rules: r}
			c.applyStrict(view, p)
			r.addTokens(p, c)
		}
	}
	r.minters = make(map[[16]byte]*caller, len(r.callers))
	for credential, c := range r.callers {
		r.minters[[16]byte(credential[:])] = c
	}
	return r
}

// grantOf compiles a grant. A purpose that no field declares any more becomes unusedPurpose. Dropping it could
// leave an empty set, which allows every purpose.
func grantOf(g *directory.Grant, purposes map[string]int) policy.Grant {
	grant := policy.Grant{
		Actions: actions.NewSet(g.Actions...),
		Fields:  policy.NewFields(g.Fields...),
		Domains: policy.NewDomains(g.Domains...),
		Expires: g.Expires, RequireActor: g.RequireActor,
	}
	if g.AllFields {
		grant.Fields = policy.AllFields()
	}
	if g.AllDomains {
		grant.Domains = policy.AllDomains()
	}
	if grant.Issuers = policy.NewIssuers(g.Issuers...); g.AllIssuers {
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

// unusedPurpose is a purpose number that no request can name.
const unusedPurpose = policy.MaxPurpose

// maxPurposes is how many purposes one schema can name.
const maxPurposes = unusedPurpose - 1

// purpose looks up a purpose by name. An empty name gives the zero purpose. The string is the name if the
// schema declares it, and "" otherwise.
func (r *rules) purpose(name []byte) (policy.Purpose, string) {
	if len(name) == 0 {
		return policy.Purpose{}, ""
	}
	if p, known := r.purposes[string(name)]; known {
		return p.Purpose, p.name
	}
	return policy.UnknownPurpose(), ""
}

// purpose is a compiled purpose with its name.
type purpose struct {
	policy.Purpose
	name string
}

// numberPurposes numbers the purposes from 1, in the order of their names. Purposes beyond maxPurposes get no
// number and count as unknown.
func numberPurposes(declared map[string]policy.Fields) map[string]int {
	numbers := make(map[string]int, len(declared))
	for i, name := range slices.Sorted(maps.Keys(declared)) {
		if i < maxPurposes {
			numbers[name] = i + 1
		}
	}
	return numbers
}

// field returns the live field called name, or nil.
func (r *rules) field(name []byte) *field {
	f := r.view.Schema.Field(name)
	if f == nil {
		return nil
	}
	return r.fields[f.Number]
}

// names returns the names of the fields in the set.
func (r *rules) names(set policy.Fields) []string {
	var names []string
	for _, number := range r.declared {
		if set.Has(number) {
			names = append(names, r.fields[number].Name)
		}
	}
	return names
}

// domain looks up a domain by name. An empty name gives the default domain.
func (r *rules) domain(name []byte) (cloakroom.Domain, bool) {
	if len(name) == 0 {
		return cloakroom.DefaultDomain, true
	}
	return r.view.Domain(name)
}
