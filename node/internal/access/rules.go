package access

import (
	"maps"
	"slices"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/internal/signin"
	"cloakroom/node/internal/policy"
	"cloakroom/node/internal/search"
	"cloakroom/node/record"
)

// Rules is one view of the directory, compiled for fast lookup of callers, grants, fields and purposes. It is
// immutable. Each attempt of a request uses a single Rules value, so it never sees half of a change.
type Rules struct {
	View      *directory.View
	shown     *cluster.LeasedView // View together with its lease
	Callers   map[directory.Digest]*Caller
	Minters   map[[8]byte]*Caller // the callers, by the start of the credential that a browser grant carries
	workloads map[directory.Workload]*Caller
	purposes  map[string]purpose
	ByNumber  [policy.MaxField + 1]*Field // fields by number, retired ones included
	Declared  []cloakroom.FieldNumber     // every number ever declared, ascending
	Live      []cloakroom.FieldNumber
	Retired   []*Field
	Indexed   []search.Field // the live fields that have a search index
	Unique    []*Field
	SignIn    policy.Fields // the gateway's field, which a grant covers only by name
	MaxBytes  int           // size limit of the values of all live fields together
}

// compile builds the rules of view.
func compile(view *directory.View) *Rules {
	r := &Rules{
		View:      view,
		Callers:   make(map[directory.Digest]*Caller, len(view.Principals)),
		workloads: make(map[directory.Workload]*Caller),
		purposes:  make(map[string]purpose),
	}
	byPurpose := make(map[string]policy.Fields)
	for i := range view.Schema.Fields {
		f := &Field{Field: view.Schema.Fields[i]}
		f.Slow = f.Protection == directory.Slow
		if f.Retired {
			f.Name = retiredName(view.Schema, &f.Field)
		}
		f.QuotedName = []byte(`"` + f.Name + `":`) // a name needs no escapes
		f.RecordType = f.Type
		if f.Lines {
			f.RecordType = record.Lines
		}
		r.ByNumber[f.Number] = f
		r.Declared = append(r.Declared, f.Number)
		if f.Retired {
			r.Retired = append(r.Retired, f)
			continue
		}
		r.Live, r.MaxBytes = append(r.Live, f.Number), r.MaxBytes+f.StoredSize(f.MaxBytes)
		if f.Search != "" {
			r.Indexed = append(r.Indexed, f.SearchField(f.Search == directory.Partial))
		}
		if signin.IsField(f.Name, f.Purposes) {
			r.SignIn.Add(f.Number)
		}
		if f.Unique {
			r.Unique = append(r.Unique, f)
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
			c := &Caller{Principal: p.Name, stored: &p.Grant, Credential: p.Credential, Grant: r.grantOf(&p.Grant, numbers), Rules: r}
			c.mintedFrom = max(p.Minting.From, view.Minting.From)
			c.applyStrict(view, p)
			if view.AwaitsAcceptance() {
				c.withholdValues()
			}
			r.addTokens(p, c)
		}
	}
	r.Minters = make(map[[8]byte]*Caller, len(r.Callers))
	for credential, c := range r.Callers {
		r.Minters[[8]byte(credential[:])] = c
	}
	return r
}

// unusedPurpose is a purpose number that no request can name.
const unusedPurpose = policy.MaxPurpose

// maxPurposes is how many purposes one schema can name.
const maxPurposes = unusedPurpose - 1

// Purpose looks up a purpose by name. An empty name gives the zero purpose. The string is the name if the
// schema declares it, and "" otherwise.
func (r *Rules) Purpose(name []byte) (policy.Purpose, string) {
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

// Field returns the live field called name, or nil.
func (r *Rules) Field(name []byte) *Field {
	f := r.View.Schema.Field(name)
	if f == nil {
		return nil
	}
	return r.ByNumber[f.Number]
}

// Names returns the names of the fields in the set.
func (r *Rules) Names(set policy.Fields) []string {
	var names []string
	for _, number := range r.Declared {
		if set.Has(number) {
			names = append(names, r.ByNumber[number].Name)
		}
	}
	return names
}

// Domain looks up a domain by name. An empty name gives the default domain.
func (r *Rules) Domain(name []byte) (cloakroom.Domain, bool) {
	if len(name) == 0 {
		return cloakroom.DefaultDomain, true
	}
	return r.View.Domain(name)
}

// HasCuts reports whether a shortened retention applies to stored values by the given time.
func (r *Rules) HasCuts(by uint32) bool {
	return slices.ContainsFunc(r.Declared, func(n cloakroom.FieldNumber) bool {
		cuts := r.ByNumber[n].Cuts
		return len(cuts) > 0 && cuts[0].From <= by
	})
}
