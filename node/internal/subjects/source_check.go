package subjects

import (
	"context"

	"cloakroom"
	"cloakroom/internal/problem"
	"cloakroom/node/internal/gate"
	"cloakroom/node/internal/subjects/internal/store"
)

// auditSourceOwners names the people whose sources a tie has found in use. entry is that of the tie, which names other
// people.
func (s *Service) auditSourceOwners(entry gate.Entry, owners []cloakroom.Pseudonym) error {
	if len(owners) == 0 {
		return nil
	}
	defer clear(owners)
	entry.Action = "source-check"
	entry.Subjects = owners
	entry.Asked = len(owners)
	entry.Found = len(owners)
	return s.gate.Write(context.Background(), &entry, problem.Outcome(errSourceTaken))
}

// noteOwner notes the person to whom the tie's source leads, unless that is the person with the first pseudonym own.
func (t *tie) noteOwner(source *store.SourcePath, own cloakroom.Pseudonym) {
	clear(t.owners)
	t.owners = t.owners[:0]
	if source.ID != own {
		t.owners = appendOwner(t.owners, source)
	}
}

// appendOwner appends the person to whom a source leads, if there is one.
func appendOwner(owners []cloakroom.Pseudonym, source *store.SourcePath) []cloakroom.Pseudonym {
	if source.Known || source.AwaitsErasure {
		return append(owners, source.ID)
	}
	return owners
}
