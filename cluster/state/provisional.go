package state

import "cloakroom/cluster/command"

// applySignUp updates the sign-up flags in a decision, such as whether the subject is provisional (nobody has claimed it yet). It
// refuses a write whose Provisional flag does not match the subject, because the proposer chose the expiries in the encrypted
// records by that flag. A decision that is already a refusal stays as it is.
func applySignUp(c *command.Command, b *priorState, d decision, now uint32) decision {
	writes := c.Kind == command.Put || c.Kind == command.Merge || c.Kind == command.Bind || c.Kind == command.Reseal
	takes := c.Kind == command.Expire && c.Provisional && d.keepRecord
	switch {
	case d.refused, !writes && !takes:
	case writes && !b.visible(now) && c.Provisional && b.subject.Links.Len() > 0:
		return refuse(command.Claimed) // so a provisional subject has no source and no secondary pseudonym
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
