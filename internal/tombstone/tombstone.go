// Package tombstone encodes the kind of an erasure in its [cloakroom.Version].
//
// The shard's tombstone and the directory's ledger both keep that version, so a repeated erasure gives the same receipt.
//
//	kind          bytes 0 to 6  byte 7
//	Ordinary      random, like any other version
//	Unknown       "unknown"     0
//	Blocked       "blocked"     the number of blocked sources
//	FieldReceipt  "receipt"     0
package tombstone

import "cloakroom"

// Kind says what an erasure has done. Its numbers are not stored.
type Kind uint8

const (
	// Ordinary is an erasure whose version says nothing.
	Ordinary Kind = iota
	// Unknown is the erasure of a pseudonym that belonged to nobody.
	Unknown
	// Blocked is an erasure that also blocked the person's sources, of which there may be none.
	Blocked
	// FieldReceipt is an erasure of fields with a receipt. Only the ledger has it. Releases up to 0.11.0 store it, but do not set it.
	FieldReceipt
)

// sourcesByte is the position of the number of blocked sources.
const sourcesByte = 7

// Version returns the version that stands for k. It panics for [Ordinary], which has no fixed version.
func (k Kind) Version() cloakroom.Version {
	switch k {
	case Unknown:
		return cloakroom.Version([]byte("unknown\x00"))
	case Blocked:
		return cloakroom.Version([]byte("blocked\x00"))
	case FieldReceipt:
		return cloakroom.Version([]byte("receipt\x00"))
	}
	panic("tombstone: this kind has no fixed version")
}

// BlockedVersion returns the version of kind [Blocked] for that many sources, at most 255.
func BlockedVersion(sources int) cloakroom.Version {
	v := Blocked.Version()
	v[sourcesByte] = byte(sources)
	return v
}

// KindOf returns the kind of the erasure that has version v.
func KindOf(v cloakroom.Version) Kind {
	switch v {
	case Unknown.Version():
		return Unknown
	case BlockedVersion(int(v[sourcesByte])):
		return Blocked
	case FieldReceipt.Version():
		return FieldReceipt
	}
	return Ordinary
}

// BlockedSources returns how many sources the erasure with version v has blocked, or nil if its kind is not [Blocked].
func BlockedSources(v cloakroom.Version) *int {
	if KindOf(v) != Blocked {
		return nil
	}
	return new(int(v[sourcesByte]))
}
