package store

import "cloakroom"

// A subject stores one version. If every domain saw it, two domains could join their
// pseudonyms on it. So only the default domain sees the stored version, and each other
// domain sees a keyed hash of it.

// HashesVersions reports whether a domain sees hashed versions.
func HashesVersions(domain cloakroom.Domain) bool {
	return domain != cloakroom.DefaultDomain
}

// VersionIn returns a stored version as a domain sees it.
func (s *Store) VersionIn(domain cloakroom.Domain, stored cloakroom.Version) cloakroom.Version {
	if !HashesVersions(domain) {
		return stored
	}
	return s.Records.DomainVersion(domain, stored)
}

// ExpectedVersion turns a domain's If-Match into the version that the shard must find. stored is the version
// that was just read. On a mismatch it returns a wrong version instead of an error, because the shard must
// first check whether the write is a retry.
func (s *Store) ExpectedVersion(domain cloakroom.Domain, ifMatch, stored cloakroom.Version) cloakroom.Version {
	if !HashesVersions(domain) {
		return ifMatch
	}
	if s.VersionIn(domain, stored) != ifMatch {
		stored[0] ^= 1
	}
	return stored
}
