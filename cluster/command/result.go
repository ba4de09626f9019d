package command

import (
	"fmt"

	"cloakroom"
)

// Code is a shard's answer to a command. The numbers never change.
type Code uint8

const (
	// Created: the put or bind created a subject.
	Created Code = 1
	// Replaced: the put or bind overwrote an existing subject.
	Replaced Code = 2
	// Merged: the merge changed the listed fields.
	Merged Code = 3
	// Erased: the erase removed the subject, or another command found it erased and did nothing.
	Erased Code = 4
	// Replayed: the same write was applied earlier; nothing changed now.
	Replayed Code = 5
	// AlreadyErased: an earlier erase removed the subject; Result.Expiry says when.
	AlreadyErased Code = 6
	// NotFound: there is no such subject.
	NotFound Code = 7
	// VersionMismatch: the subject is not at the expected version.
	VersionMismatch Code = 8
	// TagConflict: the idempotency key was used with another body.
	TagConflict Code = 9
	// Exists: a create-only put found a subject, or a put found a subject of another domain.
	Exists Code = 10
	// StaleSchema: the shard has seen a later schema epoch.
	StaleSchema Code = 11
	// Malformed: not a command of a known format.
	Malformed Code = 12
	// Unsupported: the shard does not implement this kind or level.
	Unsupported Code = 13
	// Done: a command that has no more specific code succeeded.
	Done Code = 14
	// Bound: the record token of a link or forward is already in use; nothing changed.
	Bound Code = 15
	// IsSecondary: the token belongs to a secondary pseudonym; address the subject itself instead.
	IsSecondary Code = 16
	// TooManyLinks: the subject would have more than MaxLinks; nothing changed.
	TooManyLinks Code = 17
	// Held: the subject is under a legal hold; nothing changed. Since cluster level 1.
	Held Code = 18
	// Unreserved: a reservation of the command was missing; nothing was written. Since cluster level 2.
	Unreserved Code = 19
	// OldEpoch: a record is encrypted under a key epoch that is too old; nothing changed. Since cluster level 2.
	OldEpoch Code = 20
	// Claimed: the command has Provisional set, but the subject is not provisional; nothing changed. Since cluster level 3.
	Claimed Code = 21
	// Unclaimed: the subject is provisional, but the command lacks Provisional; nothing changed. Since cluster level 3.
	Unclaimed Code = 22
)

var codeNames = [...]string{
	Created: "created", Replaced: "replaced", Merged: "merged", Erased: "erased",
	Replayed: "replayed", AlreadyErased: "already-erased", NotFound: "not-found",
	VersionMismatch: "version-mismatch", TagConflict: "tag-conflict", Exists: "exists",
	StaleSchema: "stale-schema", Malformed: "malformed", Unsupported: "unsupported", Done: "done",
	Bound: "bound", IsSecondary: "aliased", TooManyLinks: "too-many-links", Held: "held", Unreserved: "unreserved",
	OldEpoch: "old-epoch", Claimed: "claimed", Unclaimed: "unclaimed",
}

// Known reports whether c is one of the codes above.
func (c Code) Known() bool { return c >= Created && c <= Unclaimed }

// String returns the code's name, for logs and metrics.
func (c Code) String() string {
	if !c.Known() {
		return "unknown"
	}
	return codeNames[c]
}

// Result answers one command. Version, Expiry and Domain are those of the
// subject after the command, zero if there is none. With Replayed and TagConflict, Version
// is that of the first write with the command's idempotency key.
type Result struct {
	Code    Code
	Version cloakroom.Version
	Expiry  uint32 // unix seconds, 0: none; of an erased subject: when it was erased, by shard time
	Domain  cloakroom.Domain
}

// Err returns nil if a command of the given kind succeeded, now or in an earlier attempt. Otherwise
// it returns an error with the reason.
func (r Result) Err(kind Kind) error {
	switch r.Code {
	case Created, Replaced, Merged, Replayed, Done, AlreadyErased:
		return nil
	case Erased:
		if kind == Erase {
			return nil
		}
		return cloakroom.ErrErased
	case NotFound:
		return cloakroom.ErrNotFound
	case VersionMismatch:
		return cloakroom.ErrVersion
	case TagConflict:
		return cloakroom.ErrIdempotency
	case Exists:
		return cloakroom.ErrConflict
	case Bound, IsSecondary, TooManyLinks, Unreserved: // a proposer that must tell these apart reads r.Code
		return fmt.Errorf("%s: %w", r.Code, cloakroom.ErrConflict)
	case Held:
		return cloakroom.ErrHeld
	case OldEpoch:
		return ErrOldEpoch
	case Claimed:
		return cloakroom.Because(cloakroom.ErrConflict, "the person is no longer provisional, so a sign-up cannot replace them")
	case Unclaimed:
		return cloakroom.Because(cloakroom.ErrConflict, "the person is provisional: claim them first")
	case StaleSchema:
		return cloakroom.ErrStaleSchema
	default: // a bug in the proposer, which the API caller sees as an internal error
		return fmt.Errorf("shard refused command: %s", r.Code)
	}
}
