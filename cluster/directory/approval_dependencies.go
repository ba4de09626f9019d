package directory

import (
	"reflect"
	"slices"

	"cloakroom/internal/actions"
)

// dependencies is the state that decides what an approval allows, besides its own action. From level 10 on, the
// approval ends when that state changes. See DESIGN.md.
type dependencies struct {
	Principal   *Principal
	Users       []*Principal // those who gain by the action: the principals of its platform, or the new readers of its fields
	Platforms   []Platform   // of the target, the principal and the users; see [View.approvedEntry]
	Grants      []*Grant     // likewise
	Fields      []Field      // those that the grants cover
	SchemaEpoch uint32
	Strict      bool
	DualControl bool
}

// dependenciesOf returns the state in v on which a depends.
func (v *View) dependenciesOf(a *Approval) (d dependencies) {
	t := &a.Target
	d.Principal = v.PrincipalNamed(t.Principal)
	switch a.Kind {
	case KindPlatform:
		d.Users = v.principalsWhere(func(p *Principal) bool { return p.UsesPlatform(t.Platform, a.At) })
	case KindSchema:
		d.Users = v.principalsWhere(func(p *Principal) bool { return v.opensTo(&p.Grant, t.Fields) })
		d.SchemaEpoch = v.Schema.Epoch
		d.Strict = v.Settings.Strict
	case KindGrant: // with strict access, an approved update also confirms the principal
		d.Strict = v.Settings.Strict
	case KindCanary, KindLenient, KindDualControlOff:
		d.Strict = v.Settings.Strict
		d.DualControl = v.Settings.DualControl
	}
	concerned := d.Users
	if d.Principal != nil {
		concerned = []*Principal{d.Principal}
	}
	platforms := []string{t.Platform}
	if t.Grant != nil {
		d.Grants = append(d.Grants, t.Grant)
	}
	for _, p := range concerned {
		d.Grants = append(d.Grants, &p.Grant)
		for _, w := range p.Workloads(a.At) {
			platforms = append(platforms, w.Platform)
		}
	}
	for _, name := range sortedSet(platforms) {
		d.Platforms = append(d.Platforms, v.approvedEntry(name))
	}
	for _, f := range v.Schema.Fields {
		if slices.ContainsFunc(d.Grants, func(g *Grant) bool { return g.covers(&f) }) {
			d.Fields = append(d.Fields, f)
		}
	}
	return d
}

// opensTo reports whether one of the fields, as a change would leave them, lets g read what it cannot read in v.
func (v *View) opensTo(g *Grant, fields []Field) bool {
	return slices.ContainsFunc(fields, func(f Field) bool {
		old := v.Schema.Number(f.Number)
		return old != nil && g.reads(&f) && !g.reads(old)
	})
}

// DependencyHash returns the [Approval.Seen] of a request that was described from v.
func (v *View) DependencyHash(a *Approval) Digest { return hashOf(v.dependenciesOf(a)) }

// approvedEntry returns what people have set of a platform, or only the name if it is missing.
// The keys that the nodes fetch are no part of that.
func (v *View) approvedEntry(name string) Platform {
	entry := Platform{Name: name}
	if p := v.Platform(name); p != nil {
		entry = *p
	}
	if entry.KeysURL != "" {
		entry.Keys = nil
	}
	return entry
}

// principalsWhere returns the principals that match and are not revoked.
func (v *View) principalsWhere(match func(*Principal) bool) (list []*Principal) {
	for _, p := range v.Principals {
		if !p.Revoked && match(p) {
			list = append(list, p)
		}
	}
	return list
}

// outdatedBy says why the change from old to v ends a, or returns "".
func (v *View) outdatedBy(old *View, a *Approval) string {
	for _, name := range []string{a.By, a.ApprovedBy} {
		if v.replacedAsStolen(old, name) {
			return tokenReplaced(name)
		}
	}
	dualControlBegins := v.Settings.DualControl && !old.Settings.DualControl
	if dualControlBegins && a.ApprovedBy != "" && !v.PrincipalNamed(a.ApprovedBy).Grant.has(actions.Access) {
		return "access.dual_control was turned on, and a custodian had approved"
	}
	before := old.dependenciesOf(a)
	after := v.dependenciesOf(a)
	if reason := principalChange(before.Principal, after.Principal); reason != "" {
		return reason
	}
	for _, p := range before.Platforms {
		if !reflect.DeepEqual(p, v.approvedEntry(p.Name)) {
			return "the platform " + p.Name + " has changed"
		}
	}
	for _, f := range before.Fields {
		now := v.Schema.Number(f.Number) // fields are never removed
		if slices.ContainsFunc(before.Grants, func(g *Grant) bool { return g.reads(now) && !g.reads(&f) }) {
			return "the field " + f.Name + " was restored, or has got a further purpose"
		}
		if f.Name != now.Name {
			return "the field " + f.Name + " was renamed"
		}
	}
	for _, p := range after.Users {
		was := old.PrincipalNamed(p.Name)
		if was != p && (!slices.Contains(before.Users, was) || v.gainsOver(p, was)) {
			return "it would also reach " + p.Name + ", which is new, or has more rights or a new token"
		}
	}
	switch {
	case before.SchemaEpoch != after.SchemaEpoch:
		return "the schema has changed"
	case before.Strict != after.Strict:
		return "access.strict has changed"
	case before.DualControl != after.DualControl:
		return "access.dual_control has changed"
	}
	return ""
}

// replacedAsStolen reports whether the change from old to v ends the named principal's token as people do after a theft:
// by a rotation without an overlap, or by a reinstatement. The last access manager must have an overlap, and ends it instead.
func (v *View) replacedAsStolen(old *View, name string) bool {
	before := old.PrincipalNamed(name)
	after := v.PrincipalNamed(name)
	if before == nil || before == after || after.OldEnds() != 0 {
		return false
	}
	if before.Credential != after.Credential {
		return true
	}
	return before.OldEnds() != 0 && v.isLastAccessor(after)
}

func tokenReplaced(name string) string { return "the token of " + name + " was replaced" }

// principalChange says how a principal has changed, or returns "".
func principalChange(before, after *Principal) string {
	switch {
	case before == after:
		return ""
	case before == nil:
		return after.Name + " was created"
	case before.Grant.Hash() != after.Grant.Hash():
		return "the grant or a budget of " + after.Name + " has changed"
	case before.Credential != after.Credential, before.Wrap != after.Wrap, !slices.Equal(before.Old, after.Old):
		return "the tokens of " + after.Name + " have changed"
	case before.Revoked != after.Revoked:
		return after.Name + " was revoked"
	case before.Suspended != after.Suspended:
		return after.Name + " was suspended or resumed"
	case before.Seconded != after.Seconded:
		return after.Name + " was confirmed"
	}
	return ""
}

// gainsOver reports whether p can do more than old, or whether somebody else can now act as it.
func (v *View) gainsOver(p, old *Principal) bool {
	resumed := old.Suspended && !p.Suspended
	confirmed := !old.Seconded && p.Seconded && p.Grant.Hash() == old.Grant.Hash() // narrowing a grant sets Seconded too
	return v.widens(&p.Grant, &old.Grant) || resumed || confirmed || p.Credential != old.Credential
}

// sameAccess reports whether two views agree in everything on which an approval can depend.
func (v *View) sameAccess(other *View) bool {
	return v.Settings == other.Settings &&
		v.Schema == other.Schema &&
		slices.Equal(v.Principals, other.Principals) &&
		reflect.DeepEqual(v.Platforms, other.Platforms)
}
