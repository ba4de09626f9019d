package command

import (
	"encoding/binary"
	"fmt"

	"cloakroom"
)

// A shard knows two things about an encrypted record: bytes 1 and 2 are its key epoch, and it ends in an
// authentication tag, which no other encryption shares. Package node/record defines the rest.

// TagBytes is the length of the authentication tag of a record.
const TagBytes = 16

// ErrOldEpoch is the error of [OldEpoch]. The proposer can encrypt its records again and retry.
var ErrOldEpoch = fmt.Errorf("the data key was rotated during the write: %w", cloakroom.ErrUnavailable)

// EpochOf returns the key epoch of an encrypted record. It returns 0 for a removed field and for the
// id of a [Reservation], which are too short to be encrypted.
func EpochOf(record []byte) cloakroom.Epoch {
	if len(record) <= TagBytes {
		return 0
	}
	return cloakroom.Epoch(binary.BigEndian.Uint16(record[1:]))
}

// AppendRewrap begins the Record of a field of a [Rewrap]. The caller appends the new record.
//
//	offset  size  content
//	0       16    the tag of the old record; the shard skips the field if it has another record now
//	16      …     the new record, as long as the old one
//
// The field's token may also be that of a handle, a forward or a secondary pseudonym.
func AppendRewrap(dst, old []byte) []byte { return append(dst, old[len(old)-TagBytes:]...) }

// Encrypted returns the encrypted record within the bytes that are stored under the token of a handle, a forward or a secondary
// pseudonym. The record is always a suffix of stored. For a subject or a tombstone the result is nil.
func Encrypted(stored []byte) []byte {
	switch {
	case IsHandle(stored):
		return stored[1:]
	case len(stored) > secondaryFixed && stored[0] == formatSecondary<<4:
		return stored[secondaryFixed:]
	}
	return nil
}
