package state

import "cloakroom/cluster/command"

// decideRetention decides a [command.Touch] or a [command.Reseal]. Both keep the subject's version and idempotency key tag,
// because neither changes a value. Both are refused if the subject was written after the proposer read it.
func decideRetention(c *command.Command, b *priorState, now uint32) decision {
	after := b.subject
	switch {
	case !b.exists || b.subject.Erased, c.Kind == command.Reseal && !b.visible(now):
		return refuse(command.NotFound)
	case c.Flags&command.HasExpected == 0 || c.Expected != b.subject.Version:
		return refuse(command.VersionMismatch)
	case c.Kind == command.Reseal:
		after.Expiry = later(c.Expiry, after.Expiry)
	case len(c.Fields) > 0:
		return refuse(command.Malformed)
	case c.Expiry != 0 && c.Expiry <= now && b.visible(now):
		after.Expiry = c.Expiry
	}
	return accept(command.Done, after)
}

// afterWiping returns the subject record as it is after c has wiped expired fields.
func afterWiping(c *command.Command, s command.SubjectRecord) command.SubjectRecord {
	if c.Value == command.NewVersion {
		s.Version, s.KeyTag = c.Version, command.KeyTag{}
	}
	return s
}
