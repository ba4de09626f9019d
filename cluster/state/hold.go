package state

import (
	"cloakroom"
	"cloakroom/cluster/command"
)

// decideHold decides a Hold or an Announce. Neither changes values or version, and both also
// apply to a subject that has expired but is not wiped yet.
func decideHold(c *command.Command, b *priorState) decision {
	switch {
	case len(c.Fields) > 0:
		return refuse(command.Malformed)
	case !b.exists:
		return refuse(command.NotFound)
	case b.subject.Erased:
		return refuse(command.Erased)
	}
	after := b.subject
	if c.Kind == command.Hold {
		after.Held = c.Value != 0
	}
	return accept(command.Done, after)
}

// enforceHold overrules a decision that would change or wipe the values of a subject under legal hold.
// Other refusals take precedence, so that a caller from another domain learns nothing of the hold.
func enforceHold(c *command.Command, b *priorState, d decision) decision {
	switch {
	case !b.subject.Held, d.refused, c.Kind == command.Hold, c.Kind == command.Announce:
		return d
	case c.Kind == command.Touch, c.Kind == command.Reseal: // they change no value, and caches must learn of an expiry
		return d
	case c.Kind == command.Release && len(c.Fields) == 0 && c.Value == 0: // it changes only the version
		return d
	case d.keepRecord && d.after.Domain != b.subject.Domain:
		return refuse(command.Exists)
	case c.Kind == command.Bind && len(c.Fields) == 0: // it only adds a source or pseudonym
		d.after.Held, d.after.Expiry = true, b.subject.Expiry
		return d
	}
	return refuse(command.Held)
}

// Hold puts a subject under a legal hold without a log entry. Like [Machine.PutTombstone], it is only for a
// machine that belongs to no group.
func (m *Machine) Hold(subject cloakroom.RecordToken) error {
	return m.applyUnlogged(command.Hold, subject, nil, func(b *priorState) decision {
		return decideHold(&command.Command{Kind: command.Hold, Value: 1}, b)
	})
}
