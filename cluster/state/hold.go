package state

import (
	"cloakroom"
	"cloakroom/cluster/command"
)

// decideHold decides on a hold or an announcement. Both leave values and version as they are,
// and both reach a subject that has expired but is not wiped yet.
func decideHold(c *command.Command, b *before) decision {
	switch {
	case len(c.Fields) > 0:
		return refuse(command.Malformed)
	case !b.there:
		return refuse(command.NotFound)
	case b.subject.Erased:
		return refuse(command.Erased)
	}
	after := b.subject
	if c.Kind == command.Hold {
		after.Held = c.Value != 0
	}
	return leave(command.Done, after)
}

// underHold overrules a decision that would change or wipe the values of a held subject.
// Other refusals come first, so that a caller of another domain learns nothing of the hold.
func underHold(c *command.Command, b *before, d decision) decision {
	switch {
	case !b.subject.Held, d.refused, c.Kind == command.Hold, c.Kind == command.Announce:
		return d
	case c.Kind == command.Touch, c.Kind == command.Reseal: // they change no value, and caches must hear of an expiry
		return d
	case d.stays && d.after.Domain != b.subject.Domain:
		return refuse(command.Exists)
	case c.Kind == command.Bind && len(c.Fields) == 0: // only a further source or pseudonym
		d.after.Held, d.after.Expiry = true, b.subject.Expiry
		return d
	}
	return refuse(command.Held)
}

// Hold puts a subject under a legal hold outside of any log, as [Machine.Bury] erases one.
func (m *Machine) Hold(subject cloakroom.Token) error {
	return m.outside(command.Hold, subject, nil, func(b *before) decision {
		return decideHold(&command.Command{Kind: command.Hold, Value: 1}, b)
	})
}
