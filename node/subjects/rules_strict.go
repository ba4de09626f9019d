package subjects

import (
	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/node/policy"
)

var errSomeFields = cloakroom.Because(cloakroom.ErrDenied, "erasing a person takes a grant for all fields")

// tighten applies access.strict to the caller of p.
func (c *caller) tighten(view *directory.View, p *directory.Principal) {
	if !view.Settings.Strict {
		return
	}
	if c.addsOnly = view.MadeAlone(p); c.addsOnly {
		c.grant.Actions &^= actions.NewSet(policy.Update, policy.Erase)
		c.grant.Issuers = policy.NewIssuers()
	}
	c.someFields = c.grant.Actions.Has(policy.Erase) && !view.CoversPerson(&p.Grant)
}
