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

// rules is one directory view compiled for the gates: who may call, what each
// may do, and how fields and purposes are looked up. It is immutable; a request
// uses one rules from its first gate to its last, so that it never sees half
// of a change.
type rules struct {
	view     *directory.View
	shown    *cluster.Shown // the same view, with its lease
	callers  map[directory.Digest]*caller
	minters  map[[16]byte]*caller // the same, by the half of the credential that a browser grant has
	purposes map[string]purpose
	fields   [policy.MaxField + 1]*field // by number, retired ones included
	declared []cloakroom.FieldNumber     // every number ever declared, ascending
	live     []cloakroom.FieldNumber
	retired  []*field
	indexed  []search.Field // the live fields with search
	unique   []*field
	maxBytes int // of the values of all live fields together
}

// field is one declared field with its member name as the answer writes it.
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
	addsOnly   bool          // it replaces nobody
	someFields bool          // it has the action erase, but not for whole people
	browser    *browserGrant // nil: it calls with its own token
	rules      *rules
}

// under returns c under other rules. It returns false if its token has ended.
func (c *caller) under(r *rules) (*caller, bool) {
	anew, known := r.callers[c.credential]
	if known && c.browser != nil {
		anew = c.browser.narrow(anew)
	}
	return anew, known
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
			c.tighten(view, p)
			r.addTokens(p, c)
		}
	}
	r.minters = make(map[[16]byte]*caller, len(r.callers))
	for credential, c := range r.callers {
		r.minters[[16]byte(credential[:])] = c
	}
	return r
}

// grantOf compiles a grant. A purpose of the grant that no field declares any
// more gets a number no request can name, so that losing its purposes never
// turns a restricted grant into an unrestricted one.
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

// unusedPurpose is given to no purpose of a schema.
const unusedPurpose = policy.MaxPurpose

// maxPurposes is how many purposes one schema can name.
const maxPurposes = unusedPurpose - 1

// purpose looks up what the caller named; no name is the zero purpose. The
// name comes back only if the schema declares it.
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

// numberPurposes gives each purpose a number, from 1 on in the order of the
// names. Those beyond the last number get none and are unknown to every gate.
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

// domain looks up what the caller named; no name is the default domain.
func (r *rules) domain(name []byte) (cloakroom.Domain, bool) {
	if len(name) == 0 {
		return cloakroom.DefaultDomain, true
	}
	return r.view.Domain(name)
}
