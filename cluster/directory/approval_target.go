package directory

import (
	"regexp"
	"slices"
	"strings"

	"cloakroom/internal/actions"
)

// Target names what an approval is about, so that the directory can end the approval when that changes.
// It needs cluster level 10.
type Target struct {
	Principal string `json:"principal,omitempty"`
	// Platform is the platform that is set, or to which the principal is bound anew.
	Platform string `json:"platform,omitempty"`
	// Grant is the principal's grant after the action, if that is another.
	Grant *Grant `json:"grant,omitempty"`
	// Fields are those that a change of the schema restores or gives further purposes, as they are afterwards.
	Fields []Field `json:"fields,omitempty"`
	// Logins has a keyed hash of the person and the issuer, for each login that the action moves.
	Logins []Digest `json:"logins,omitempty"`
}

// IsZero reports whether t names nothing.
func (t Target) IsZero() bool {
	return t.Principal == "" && t.Platform == "" && t.Grant == nil && len(t.Fields) == 0 && len(t.Logins) == 0
}

// SchemaTarget returns the target of a change of the schema.
func (v *View) SchemaTarget(change *SetSchema) (t Target) {
	after, faults := v.Schema.evolve(change.Fields)
	if len(faults) > 0 {
		return t
	}
	for i, old := range v.Schema.Fields {
		f := after.Fields[i]
		if !f.Retired && (old.Retired || !slices.Equal(old.Purposes, f.Purposes)) {
			t.Fields = append(t.Fields, Field{Number: f.Number, Name: f.Name, Purposes: f.Purposes})
		}
	}
	return t
}

// covers reports whether g reads values and has the field, whatever its purposes are.
func (g *Grant) covers(f *Field) bool {
	return g.ReadsValues() && (g.AllFields || slices.Contains(g.Fields, f.Number))
}

// reads reports whether g shows the values of f.
func (g *Grant) reads(f *Field) bool {
	anyPurpose := len(g.Purposes) == 0 || len(f.Purposes) == 0
	shared := slices.ContainsFunc(f.Purposes, func(p string) bool { return slices.Contains(g.Purposes, p) })
	return g.covers(f) && !f.Retired && (anyPurpose || shared)
}

// These match the descriptions that every release has written below level 10.
var (
	describedName     = regexp.MustCompile(`^(?:Widen the grant of|Change the budgets of|Give|Bind|Let|Resume|Trust the platform) ([a-z0-9_.-]+)`)
	describedPlatform = regexp.MustCompile(`(?m)^New workload: .* from the platform ([a-z0-9_.-]+) can act as it\.$`)
)

// withTarget returns a copy of an approval that was asked for below level 10, with the target that its description
// names. Its hash stays the same. The description does not number the fields, so the target has all that it can mean.
func (v *View) withTarget(old *Approval) *Approval {
	a := *old
	switch a.Kind {
	case KindGrant, KindToken, KindBudget, KindResume, KindConfirm:
		a.Target.Principal = firstGroup(describedName, a.Description)
		a.Target.Platform = firstGroup(describedPlatform, a.Description)
		if a.Kind == KindGrant {
			a.Target.Grant = &Grant{Actions: []actions.Action{actions.Resolve}, AllFields: true}
		}
	case KindPlatform:
		a.Target.Platform = firstGroup(describedName, a.Description)
	case KindSchema:
		for _, f := range v.Schema.Fields {
			if f.Retired && strings.Contains(a.Description, "is restored") {
				a.Target.Fields = append(a.Target.Fields, Field{Number: f.Number, Name: f.Name})
			}
		}
	}
	return &a
}

// addTargets gives the approvals their targets, when the cluster reaches level 10.
func (v *View) addTargets() {
	v.Approvals = slices.Clone(v.Approvals)
	for i, a := range v.Approvals {
		v.Approvals[i] = v.withTarget(a)
	}
}

// firstGroup returns what the first group of pattern matches in text, or "".
func firstGroup(pattern *regexp.Regexp, text string) string {
	if match := pattern.FindStringSubmatch(text); match != nil {
		return match[1]
	}
	return ""
}
