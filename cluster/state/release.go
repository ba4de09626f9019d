package state

import "cloakroom/cluster/command"

// decideRelease decides a [command.Release]. It leaves the handles in the subject record; removeHandles removes them later.
func decideRelease(c *command.Command, b *priorState) decision {
	switch {
	case !b.exists:
		return refuse(command.NotFound)
	case b.subject.Erased:
		return refuse(command.Erased)
	case c.Flags&command.HasExpected != 0 && c.Expected != b.subject.Version:
		return refuse(command.VersionMismatch)
	}
	after := b.subject
	after.Version, after.KeyTag = c.Version, command.KeyTag{}
	if c.Expiry != 0 {
		after.Expiry = later(c.Expiry, after.Expiry)
	}
	if len(c.Fields) > 0 {
		after.SignUp |= command.ValueTaken
	}
	if c.Value == command.ReleaseHandles {
		after.SignUp |= command.SourcesTaken
	}
	return accept(command.Done, after)
}

// removeHandles adds the changes that remove the handles among links, and returns the secondary pseudonyms.
func (p *plan) removeHandles(m *Machine, links command.Links) command.Links {
	p.links = p.links[:0]
	for i := range links.Len() {
		kind, token := links.At(i)
		link := change{key: newKey(&token), flags: subject, exists: true}
		if kind == command.Secondary {
			p.links = p.links.AppendSecondary(token)
		} else if _, ok := m.linked(&link.key, kind); ok {
			p.changes = append(p.changes, link)
			p.counts.linked--
		}
	}
	return p.links
}
