package directory

import (
	"regexp"
	"slices"
	"strings"

	"cloakroom"
)

// Target names what an approval is about, so that the directory can end the approval when that changes.
// It needs cluster level 10.
type Target struct {
	Principal string `json:"principal,omitempty"`
	// Platform is the platform that is set, or to which the principal is bound anew.
	Platform string `json:"platform,omitempty"`
	// Fields are those that the principal reads after the action, or that a change of the schema restores.
	Fields []cloakroom.FieldNumber `json:"fields,omitempty"`
	// Logins has a keyed hash of the person and the issuer, for each login that the action moves.
	Logins []Digest `json:"logins,omitempty"`
}

// IsZero reports whether t names nothing.
func (t Target) IsZero() bool {
	return t.Principal == "" && t.Platform == "" && len(t.Fields) == 0 && len(t.Logins) == 0
}

// PrincipalTarget returns the target of an action after which the named principal has the grant g.
func (v *View) PrincipalTarget(name string, g *Grant) Target {
	t := Target{Principal: name}
	for _, f := range v.Schema.Fields {
		if g.readsField(f.Number) {
			t.Fields = append(t.Fields, f.Number)
		}
	}
	return t
}

// SchemaTarget returns the target of a change of the schema.
func (v *View) SchemaTarget(change *SetSchema) (t Target) {
	for _, f := range change.Fields {
		if old := v.Schema.Number(f.Number); old != nil && old.Retired && !f.Retired {
			t.Fields = append(t.Fields, f.Number)
		}
	}
	return t
}

// readsField reports whether g shows the values of a field for some purpose, if that field is live.
func (g *Grant) readsField(number cloakroom.FieldNumber) bool {
	return g.ReadsValues() && (g.AllFields || slices.Contains(g.Fields, number))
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
		for _, f := range v.Schema.Fields {
			a.Target.Fields = append(a.Target.Fields, f.Number)
		}
	case KindPlatform:
		a.Target.Platform = firstGroup(describedName, a.Description)
	case KindSchema:
		for _, f := range v.Schema.Fields {
			if f.Retired && strings.Contains(a.Description, "is restored") {
				a.Target.Fields = append(a.Target.Fields, f.Number)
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
