package directory

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// KindSchema is the kind of the approval of a schema change.
const KindSchema = "schema"

// Review returns one line for each part of a change that needs a second person's approval, and the hash of the whole
// change for that approval. The lines include the parts that one person could make alone. It returns no lines
// for a change that needs no approval, or that has faults.
func (v *View) Review(change *SetSchema) (lines []string, content Digest) {
	r, content := v.review(change)
	if !r.risky {
		return nil, content
	}
	return r.lines, content
}

// schemaNeedsSecond reports whether the machine demands an approval of a change. Below cluster level 3 it demands one only for
// riskyBelow3, as released programs do, so that all replicas agree. The proposing node checks the other risks.
func (v *View) schemaNeedsSecond(change *SetSchema) (needs bool, content Digest) {
	r, content := v.review(change)
	return r.riskyBelow3 || r.risky && v.Features().RetiredFieldReview(), content
}

// review describes a change of the schema.
type review struct {
	lines       []string
	risky       bool // it needs an approval
	riskyBelow3 bool // it is risky for a reason other than the rules or the name of a field that stays retired
}

func (r *review) add(f *Field, risky bool, parts ...string) {
	name := "field " + f.Name
	if f.Retired {
		name = fmt.Sprintf("retired field %s (number %d)", f.Name, f.Number)
	}
	for _, what := range parts {
		r.lines, r.risky = append(r.lines, "The "+name+" "+what+"."), r.risky || risky
	}
}

func (v *View) review(change *SetSchema) (r review, content Digest) {
	after, faults := v.Schema.evolve(change.Fields)
	if len(faults) > 0 || change.ExpectedEpoch != v.Schema.Epoch || !v.Settings.Strict || v.Settings.SinglePerson {
		return r, content
	}
	for i := range v.Schema.Fields {
		old, f := &v.Schema.Fields[i], &after.Fields[i]
		risks := old.risks(f)
		switch {
		case f.Retired && !old.Retired:
			risks = slices.Insert(risks, 0, "is retired: only a person's report will show its values, until they expire or are erased")
		case old.Retired && !f.Retired:
			risks = slices.Insert(risks, 0, "is restored with its stored values: "+f.rules()+". Its readers are: "+v.readersOf(f))
		}
		r.riskyBelow3 = r.riskyBelow3 || len(risks) > 0 && (!old.Retired || !f.Retired || f.MaxRetention != old.MaxRetention)
		if f.Retired && after.byName[f.Name] != nil && (!old.Retired || old.Restorable(change.At)) {
			risks = append(risks, "can never be restored, because another field has its name")
		}
		r.add(old, true, risks...)
		r.add(old, false, old.otherChanges(f)...)
	}
	for i := len(v.Schema.Fields); i < len(after.Fields); i++ {
		f := &after.Fields[i]
		r.add(f, false, "is new: "+f.rules())
		if old := v.Schema.lastRetired(f.Name); old != nil && (len(old.risks(f)) > 0 || old.Type != f.Type) {
			r.add(f, true, "gets the next values of a retired field of that name, which had other rules: "+old.rules())
		}
	}
	return r, hashOf(after)
}

// lastRetired returns the newest retired field of that name, or nil.
func (s *Schema) lastRetired(name string) *Field {
	for i, f := range slices.Backward(s.Fields) {
		if f.Retired && f.Name == name {
			return &s.Fields[i]
		}
	}
	return nil
}

// risks lists the ways in which the rules of f show more than those of old, keep values longer, or lose them.
func (old *Field) risks(f *Field) (list []string) {
	switch {
	case f.MaxRetention == old.MaxRetention:
	case f.Retired && f.MaxRetention == 0:
		list = append(list, "is listed without max_retention, so its values keep their expiry")
	default:
		list = append(list, fmt.Sprintf("is kept %s instead of %s", keptFor(f.MaxRetention), keptFor(old.MaxRetention)))
	}
	if f.RetentionFrom != "" && f.rule().Collection != old.rule().Collection {
		list = append(list, "now counts its retention from "+string(f.RetentionFrom))
	}
	if f.KDF != old.KDF {
		list = append(list, fmt.Sprintf("protects its next values by %s instead of %s", f.KDF, old.KDF))
	}
	if f.Name != old.Name { // a field with looser rules could take the name, and get its next values
		list = append(list, "is renamed to "+f.Name+", so another field can take its name")
	}
	if f.Search != old.Search && f.Search != "" && old.Search != Partial {
		list = append(list, "gets search: "+string(f.Search)+", so people can be found by it")
	}
	switch {
	case f.Unique && !old.Unique:
		list = append(list, "becomes unique, so a writer can learn whether somebody has a value")
	case old.Unique && !old.Unchecked && !f.Unique:
		list = append(list, "is no longer unique")
	}
	if f.Compare != old.Compare {
		list = append(list, fmt.Sprintf("has compare: %s instead of %s, so other values count as equal", cmp.Or(f.Compare, "none"), cmp.Or(old.Compare, "none")))
	}
	if added := without(f.Purposes, old.Purposes); added != "" {
		list = append(list, "can also be read for: "+added)
	}
	return list
}

// otherChanges lists the differences between old and f that one person may make.
func (old *Field) otherChanges(f *Field) (list []string) {
	if removed := without(old.Purposes, f.Purposes); removed != "" {
		list = append(list, "can no longer be read for: "+removed)
	}
	if f.Search != old.Search && (f.Search == "" || old.Search == Partial) {
		list = append(list, fmt.Sprintf("has search: %s instead of %s", cmp.Or(f.Search, "none"), old.Search))
	}
	if old.Unchecked && !f.Unique {
		list = append(list, "is no longer unique")
	}
	if f.Region != old.Region {
		list = append(list, fmt.Sprintf("has the region %s instead of %s", cmp.Or(f.Region, "none"), cmp.Or(old.Region, "none")))
	}
	if f.MaxBytes > old.MaxBytes {
		list = append(list, fmt.Sprintf("takes %d bytes instead of %d", f.MaxBytes, old.MaxBytes))
	}
	if f.Lines && !old.Lines {
		list = append(list, "takes line breaks")
	}
	return list
}

// rules describes the whole declaration of a field.
func (f *Field) rules() string {
	text := fmt.Sprintf("%s of up to %d bytes, kept %s", f.Type, f.MaxBytes, keptFor(f.MaxRetention))
	for _, part := range []struct {
		applies bool
		text    string
	}{
		{f.RetentionFrom != "", " from " + string(f.RetentionFrom)},
		{f.Lines, ", with line breaks"},
		{f.Search != "", ", with search: " + string(f.Search)},
		{f.Unique, ", unique"},
		{f.Compare != "", ", with compare: " + string(f.Compare)},
		{f.Region != "", ", with the region " + f.Region},
		{f.Protection == Slow, fmt.Sprintf(", slow (%s)", f.KDF)},
	} {
		if part.applies {
			text += part.text
		}
	}
	return text + ", which can be read for: " + strings.Join(f.Purposes, ", ")
}

// readersOf names the principals whose grants cover reading f.
func (v *View) readersOf(f *Field) string {
	const most = 20
	var names []string
	for _, p := range v.Principals {
		if !p.Revoked && p.Grant.reads(f) {
			names = append(names, p.Name)
		}
	}
	if len(names) > most {
		names = append(names[:most], fmt.Sprintf("and %d more", len(names)-most))
	}
	return cmp.Or(strings.Join(names, ", "), "nobody")
}

// without joins the items of list that other lacks.
func without(list, other []string) string {
	return strings.Join(slices.DeleteFunc(slices.Clone(list), func(p string) bool { return slices.Contains(other, p) }), ", ")
}

func keptFor(d time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case d == 0:
		return "without a limit"
	case d > day && d%day == 0:
		return fmt.Sprintf("for %d days", d/day)
	}
	return "for " + d.String()
}
