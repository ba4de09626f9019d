// Package cloakroom defines the project's basic types, sentinel errors and limits. Every other package
// may import it. Its only logic parses and prints these types.
//
// An application needs [Pseudonym], which identifies a subject, and the errors. It can also choose the
// [Consistency] of a read.
//
// Inside a cluster, a [RecordToken] is the key under which one record of a subject is stored. A [Slot] is derived
// from the pseudonym too, and decides which shard owns the subject.
package cloakroom

import "encoding/hex"

// RecordToken is the fixed-length key under which one record is stored. It is no bearer
// token, and grants nothing. It is the pseudonym, encrypted with AES-256 under the field's token key.
// Without that key it reveals nothing about the pseudonym or about the subject's other record tokens.
type RecordToken [16]byte

// Slot is one of the [Slots] parts into which a key divides all pseudonyms. All records of a
// subject live in the shard that owns the subject's slot.
type Slot uint16

// ShardID names one data shard, counted from 0.
type ShardID uint16

// FieldNumber identifies a field permanently. A field's name can change; its
// number is never reused.
type FieldNumber uint16

const (
	// SubjectField is the number of the subject record, which holds no PII.
	SubjectField FieldNumber = 0
	// AliasField is reserved for the encrypted references that lead from a source's handle
	// or a secondary pseudonym to a subject. It is unrelated to e-mail aliases.
	AliasField FieldNumber = 1
	// FirstField is the lowest number a schema may declare.
	FirstField FieldNumber = 2
)

// Domain is the number of a pseudonymisation domain (EDPB guidelines 01/2025).
type Domain uint16

// DefaultDomain is the number of the domain named "default".
const DefaultDomain Domain = 0

// Epoch numbers the data keys of a keyring, starting at 1.
type Epoch uint16

// SealingNumber identifies one subkey: a key that is derived from the data key of an epoch, and encrypts
// messages. The directory assigns each number only once.
type SealingNumber uint32

// Version changes with every change of a subject. It has no order, and callers
// may only compare it. A write sets 64 bits that are random, or pseudorandom where it
// carried an idempotency key. Some erasures set a fixed value instead, which records
// their kind for the receipt (package internal/tombstone).
type Version [8]byte

// String returns 16 hex digits, the form the API uses.
func (v Version) String() string { return hex.EncodeToString(v[:]) }

// ParseVersion parses the output of [Version.String].
func ParseVersion(text []byte) (Version, error) {
	var v Version
	if len(text) != 2*len(v) {
		return v, ErrMalformed
	}
	if _, err := hex.Decode(v[:], text); err != nil {
		return Version{}, ErrMalformed
	}
	return v, nil
}

// Index is a position in a shard's history. A write returns one, and a read
// can wait for it. An index of another generation is ignored.
type Index struct {
	Shard      ShardID
	Generation uint32
	Index      uint64
}

// Consistency says how fresh the answer to a read must be.
type Consistency uint8

const (
	// Lease answers from local memory while the replica's read lease holds. It asks the leader before it reports
	// somebody as missing.
	Lease Consistency = iota
	// Linearizable answers after a round of leader confirmation that starts after the request arrives.
	Linearizable
)

// State describes a pseudonym or a source as a deposit would find it.
type State string

// The states. The state of the pseudonym takes precedence over that of the source.
const (
	StateStored     State = "stored"     // the person exists, even if no read returns them
	StateErased     State = "erased"     // the pseudonym never takes a value again
	StateBlocked    State = "blocked"    // the source must not get a new person
	StateRestricted State = "restricted" // the source belongs to a person with a restriction, an objection or a scheduled erasure
	StateAbsent     State = "absent"     // none of these
)
