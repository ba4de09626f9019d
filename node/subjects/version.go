package subjects

import (
	"context"

	"cloakroom"
	"cloakroom/node/policy"
)

// A subject stores one version. If every domain saw it, two domains could join their
// pseudonyms on it. So only the default domain sees the stored version, and each other
// domain sees a keyed hash of it.

// hashesVersions reports whether a domain sees hashed versions. It does from level 2 on,
// because an older node would refuse them in If-Match.
func (s *finder) hashesVersions(domain cloakroom.Domain) bool {
	return domain != cloakroom.DefaultDomain && s.cluster.Directory().Settings.Level >= 2
}

// versionIn returns a stored version as a domain sees it.
func (s *finder) versionIn(domain cloakroom.Domain, stored cloakroom.Version) cloakroom.Version {
	if !s.hashesVersions(domain) {
		return stored
	}
	return s.records.DomainVersion(domain, stored)
}

// expectedVersion turns a domain's If-Match into the version that the shard must find. stored is the version
// that was just read. On a mismatch it returns a wrong version instead of an error, because the shard must
// first check whether the write is a retry.
func (s *finder) expectedVersion(domain cloakroom.Domain, ifMatch, stored cloakroom.Version) cloakroom.Version {
	if !s.hashesVersions(domain) {
		return ifMatch
	}
	if s.versionIn(domain, stored) != ifMatch {
		stored[0] ^= 1
	}
	return stored
}

// readExpected sets the version that a write with If-Match expects.
func (s *Service) readExpected(ctx context.Context, w *write) error {
	if !w.req.HasIfMatch {
		return nil
	}
	domain, stored := w.drafts[0].domain, w.base.Version
	if w.action != policy.Update && s.hashesVersions(domain) {
		id := w.items[0].ID
		if w.person != nil {
			id = w.person.ID
		}
		f, err := s.find(ctx, w.rules, w.waits, id)
		if err != nil {
			return err
		}
		stored = f.record.Version
	}
	w.expected = s.expectedVersion(domain, w.req.IfMatch, stored)
	return nil
}
