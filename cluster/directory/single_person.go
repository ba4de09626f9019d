package directory

import (
	"fmt"
	"slices"

	"cloakroom/internal/actions"
)

// StaysSinglePerson returns why [Settings.SinglePerson] cannot end now, or "" if it can.
func (v *View) StaysSinglePerson() string {
	if !v.Features().SinglePersonEnd() {
		return "the cluster was founded for a single person, and a second one needs level 4: update every node, then run 'cloakroom settings set level 4'"
	}
	if v.accessors("") < 2 {
		return "the cluster was founded for a single person, and nobody could approve a grant afterwards: " +
			"two principals need the action access, without an expiry or a suspension. Create the second person's first"
	}
	for _, p := range v.Principals {
		if mixed := p.Grant.Parted(); mixed != "" && !p.Revoked {
			return fmt.Sprintf("%s could act as two people, because %s: revoke it first", p.Name, mixed)
		}
	}
	return ""
}

// keepSinglePersonGrants prepares the principals for the end of [Settings.SinglePerson]. Those that write count as approved by a
// second person, because running services would otherwise be restricted as [View.MadeAlone]. It also sets TokenKnown, which tells
// later approvers that one person may know each present bearer token.
func (v *View) keepSinglePersonGrants() {
	v.Principals = slices.Clone(v.Principals)
	for i, old := range v.Principals {
		p := *old
		p.Seconded = p.Seconded || p.Grant.Alters() || p.Grant.has(actions.Deposit)
		p.TokenKnown = true
		v.Principals[i] = &p
	}
	v.indexPrincipals()
}
