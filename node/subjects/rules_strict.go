package subjects

import (
	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/node/policy"
)

// errSomeFields refuses an erasure by a grant that lacks fields.
func (c *caller) errSomeFields() error {
	lacking := policy.NewFields(c.rules.live...).Without(c.grant.Fields)
	return cloakroom.Because(cloakroom.ErrDenied, "erasing a person takes a grant for all fields, and this one lacks "+c.rules.fieldList(lacking))
}

// applyStrict limits c, the caller of p, if the setting access.strict is on.
func (c *caller) applyStrict(view *directory.View, p *directory.Principal) {
	if !view.Settings.Strict {
		return
	}
	if c.addsOnly = view.MadeAlone(p); c.addsOnly {
		c.grant.Actions &^= actions.NewSet(policy.Update, policy.Erase)
		c.grant.Issuers = policy.NewIssuers()
	}
	c.someFields = c.grant.Actions.Has(policy.Erase) && !view.CoversPerson(&p.Grant)
}
