package state

import "cloakroom/cluster/command"

// decideRetention decides a touch or a reseal. Both keep version and key tag, because
// neither changes a value. Any write since the proposer's look wins.
func decideRetention(c *command.Command, b *before, now uint32) decision {
	after := b.subject
	switch {
	case !b.there || b.subject.Erased, c.Kind == command.Reseal && !b.visible(now):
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
	return leave(command.Done, after)
}

// afterWiping returns the record of a subject that has lost expired fields.
func afterWiping(c *command.Command, s command.SubjectRecord) command.SubjectRecord {
	if c.Value == command.NewVersion {
		s.Version, s.KeyTag = c.Version, command.KeyTag{}
	}
	return s
}
