package state

import "cloakroom/cluster/command"

// applySignUp sets the sign-up state in a decision. It refuses a write whose proposer has the wrong idea of whether the
// subject is provisional, because the expiries in its records depend on that. Other refusals take precedence.
func applySignUp(c *command.Command, b *priorState, d decision, now uint32) decision {
	writes := c.Kind == command.Put || c.Kind == command.Merge || c.Kind == command.Bind || c.Kind == command.Reseal
	takes := c.Kind == command.Expire && c.Provisional && d.keepRecord
	switch {
	case d.refused, !writes && !takes:
	case writes && !b.visible(now) && c.Provisional && b.subject.Links.Len() > 0:
		return refuse(command.Claimed) // so a provisional subject has no source and no alias
	case writes && !b.visible(now):
		if c.Provisional {
			d.after.SignUp = command.Provisional
		}
	case c.Provisional && !b.subject.IsProvisional():
		return refuse(command.Claimed)
	case !c.Provisional && b.subject.IsProvisional():
		return refuse(command.Unclaimed)
	case takes:
		d.after.SignUp |= command.ValueTaken
	case c.Kind == command.Reseal:
		d.after.SignUp &^= command.Provisional
	case len(c.Reserved) > 0: // the subject gets a new unique value
		d.after.SignUp = b.subject.SignUp &^ command.ValueTaken
	default:
		d.after.SignUp = b.subject.SignUp
	}
	if c.Kind == command.Bind {
		d.after.SignUp &^= command.SourcesTaken
	}
	return d
}
