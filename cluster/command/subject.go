package command

import (
	"bytes"
	"encoding/binary"

	"cloakroom"
)

// SubjectRecord is the record that a shard stores under a subject's own token, and under the token of
// each of its secondary pseudonyms. It does not list the subject's fields.
//
// The record of a secondary pseudonym has only Secondary, Domain and Sealed. Version, expiry and fields belong to the
// subject, whose encrypted pseudonym is in Sealed. A record with Erased set is a tombstone; its Links
// name the other tombstones of the same erasure ([LinkTombstones]).
type SubjectRecord struct {
	Version   cloakroom.Version
	Domain    cloakroom.Domain
	KeyTag    KeyTag // tag of the last request's idempotency key; zero: it carried none
	Expiry    uint32 // unix seconds, 0: none; with Erased: when it was erased
	Erased    bool
	Held      bool // the subject is under a legal hold
	Secondary bool
	SignUp    SignUp
	Links     Links  // shares memory with the decoded bytes
	Sealed    []byte // for a secondary pseudonym, the subject's encrypted pseudonym; shares memory like Links
}

// SignUp says whether a subject is provisional, and what it has lost to later sign-ups. Since cluster level 3.
type SignUp uint8

const (
	// Provisional means that nobody has claimed the subject yet.
	Provisional SignUp = 1 << 0
	// ValueTaken means that another subject took over a unique value, and that the subject got no new one since.
	ValueTaken SignUp = 1 << 1
	// SourcesTaken means that the subject has released its handles, and got no new one since. Since cluster level 4.
	SourcesTaken SignUp = 1 << 2
)

// IsProvisional reports whether nobody has claimed the subject yet.
func (s *SubjectRecord) IsProvisional() bool { return s.SignUp&Provisional != 0 }

// Format 1 of the records of subjects, secondary pseudonyms and handles. docs/reference/storage-format.md#a-shard
// has the tables of their bytes. A subject without key tag, expiry and links takes 11 bytes. An optional part is
// never zero, the tokens of the links ascend strictly, and a tombstone links to no handle. Holds and forwards need
// level 1, and sign-ups level 3.
const (
	formatSubject    = 1
	formatSecondary  = 2
	formatHandle     = 3
	handleForwarded  = 1 << 0
	subjectErased    = 1 << 0
	subjectHasTag    = 1 << 1
	subjectHasExpiry = 1 << 2
	subjectHasLinks  = 1 << 3
	subjectHasSignUp = 1 << 6
	subjectHeld      = 1 << 7
	subjectFixed     = 11
	secondaryFixed   = 3
	// MaxSubjectRecord is the length of the longest subject record, those of
	// secondary pseudonyms and handles included.
	MaxSubjectRecord = subjectFixed + 8 + 4 + 1 + MaxLinks*storedLinkBytes
)

// IsZero reports whether s is the zero value, which stands for no subject.
func (s *SubjectRecord) IsZero() bool {
	return s.Version == cloakroom.Version{} && s.Domain == 0 && s.KeyTag == KeyTag{} && s.Expiry == 0 &&
		!s.Erased && !s.Held && !s.Secondary && s.SignUp == 0 && len(s.Links) == 0 && len(s.Sealed) == 0
}

// Equal reports whether s and o have the same contents.
func (s *SubjectRecord) Equal(o *SubjectRecord) bool {
	return s.Version == o.Version && s.Domain == o.Domain && s.KeyTag == o.KeyTag && s.Expiry == o.Expiry &&
		s.Erased == o.Erased && s.Held == o.Held && s.Secondary == o.Secondary && s.SignUp == o.SignUp &&
		bytes.Equal(s.Links, o.Links) && bytes.Equal(s.Sealed, o.Sealed)
}

// Size returns the number of bytes [SubjectRecord.Append] appends.
func (s *SubjectRecord) Size() int {
	if s.Secondary {
		return secondaryFixed + len(s.Sealed)
	}
	n := subjectFixed + len(s.Links)
	if s.KeyTag != (KeyTag{}) {
		n += 8
	}
	if s.Expiry != 0 {
		n += 4
	}
	if s.SignUp != 0 {
		n++
	}
	return n
}

// Append appends the record in format 1 to dst.
func (s *SubjectRecord) Append(dst []byte) []byte {
	if s.Secondary {
		dst = append(dst, formatSecondary<<4)
		dst = binary.BigEndian.AppendUint16(dst, uint16(s.Domain))
		return append(dst, s.Sealed...)
	}
	head := byte(formatSubject << 4)
	if s.Held {
		head |= subjectHeld
	}
	if s.Erased {
		head |= subjectErased
	}
	if s.KeyTag != (KeyTag{}) {
		head |= subjectHasTag
	}
	if s.Expiry != 0 {
		head |= subjectHasExpiry
	}
	if len(s.Links) != 0 {
		head |= subjectHasLinks
	}
	if s.SignUp != 0 {
		head |= subjectHasSignUp
	}
	dst = append(dst, head)
	dst = append(dst, s.Version[:]...)
	dst = binary.BigEndian.AppendUint16(dst, uint16(s.Domain))
	if head&subjectHasTag != 0 {
		dst = append(dst, s.KeyTag[:]...)
	}
	if head&subjectHasExpiry != 0 {
		dst = binary.BigEndian.AppendUint32(dst, s.Expiry)
	}
	if s.SignUp != 0 {
		dst = append(dst, byte(s.SignUp))
	}
	return append(dst, s.Links...)
}

// DecodeSubject decodes the record of a subject or a secondary pseudonym. It accepts exactly the bytes that
// [SubjectRecord.Append] writes, and returns [cloakroom.ErrMalformed] for any other input. Links and
// Sealed share memory with b.
func DecodeSubject(b []byte) (SubjectRecord, error) {
	r := reader{rest: b}
	head := r.take(1)[0]
	if head == formatSecondary<<4 {
		return decodeSecondary(&r)
	}
	s := SubjectRecord{Erased: head&subjectErased != 0, Held: head&subjectHeld != 0}
	s.Version = cloakroom.Version(r.take(8))
	s.Domain = cloakroom.Domain(r.uint16())
	if head&subjectHasTag != 0 {
		s.KeyTag = KeyTag(r.take(8))
	}
	if head&subjectHasExpiry != 0 {
		s.Expiry = r.uint32()
	}
	if head&subjectHasSignUp != 0 {
		s.SignUp = SignUp(r.take(1)[0])
	}
	if len(r.rest) != 0 {
		s.Links = Links(r.rest)
	}
	if r.short || (head&^(subjectHeld|subjectHasSignUp))>>4 != formatSubject || s.Erased && s.Held || !s.Links.valid(s.Erased) ||
		(head&subjectHasSignUp != 0) != (s.SignUp != 0) || s.SignUp > Provisional|ValueTaken|SourcesTaken ||
		(head&subjectHasTag != 0) != (s.KeyTag != KeyTag{}) ||
		(head&subjectHasExpiry != 0) != (s.Expiry != 0) ||
		(head&subjectHasLinks != 0) != (s.Links != nil) {
		return SubjectRecord{}, cloakroom.ErrMalformed
	}
	return s, nil
}

// decodeSecondary decodes the record of a secondary pseudonym, after its first byte.
func decodeSecondary(r *reader) (SubjectRecord, error) {
	s := SubjectRecord{Secondary: true, Domain: cloakroom.Domain(r.uint16()), Sealed: r.rest}
	if r.short || len(s.Sealed) == 0 || len(s.Sealed) > MaxLinkRecordBytes {
		return SubjectRecord{}, cloakroom.ErrMalformed
	}
	return s, nil
}
