package command

import (
	"bytes"
	"encoding/binary"

	"cloakroom"
)

// LinkKind says what a link is for. The numbers are stored in logs and must never change.
type LinkKind uint8

const (
	// Handle is a link from a source. The record under its token is the subject's encrypted pseudonym ([DecodeHandle]).
	Handle LinkKind = 1
	// Secondary is a link from the subject's pseudonym in another domain. Its token holds a
	// [SubjectRecord] with Secondary set.
	Secondary LinkKind = 2
)

// Link is a further record token that leads to a subject: the handle of a source, or a secondary pseudonym. A [Bind] adds it,
// and the shard removes the link's record together with the subject.
type Link struct {
	Kind   LinkKind
	Domain cloakroom.Domain // domain of a secondary pseudonym; zero for a handle
	Token  cloakroom.RecordToken
	Record []byte // encrypted; 1 to MaxLinkRecordBytes bytes
}

const (
	// MaxLinks limits the links of one subject, and therefore of one command.
	MaxLinks = 64
	// MaxLinkRecordBytes limits the encrypted record of a link: a pseudonym, plus padding and header.
	MaxLinkRecordBytes = 255
)

// A link in a command, format 1:
//
//	offset  size  content
//	0       1     kind
//	1       2     domain, zero for a handle
//	3       16    token
//	19      1     length of the record, 1 to 255
//	20      …     record
const linkBytes = 1 + 2 + 16 + 1

func (l *Link) size() int { return linkBytes + len(l.Record) }

// append appends the encoded link. A record that is too long gets length 0, which Decode rejects.
func (l *Link) append(dst []byte) []byte {
	length := byte(0)
	if len(l.Record) <= MaxLinkRecordBytes {
		length = byte(len(l.Record))
	}
	dst = append(dst, byte(l.Kind))
	dst = binary.BigEndian.AppendUint16(dst, uint16(l.Domain))
	dst = append(dst, l.Token[:]...)
	dst = append(dst, length)
	return append(dst, l.Record...)
}

// decodeLinks reads the links of a bind, forward or unforward.
func (c *Command) decodeLinks(r *reader) error {
	count := int(r.take(1)[0])
	if count == 0 || count > MaxLinks {
		return cloakroom.ErrMalformed
	}
	for i := range count {
		l := Link{Kind: LinkKind(r.take(1)[0])}
		l.Domain = cloakroom.Domain(r.uint16())
		l.Token = cloakroom.RecordToken(r.take(16))
		l.Record = r.take(int(r.take(1)[0]))
		validKind := l.Kind == Secondary || (l.Kind == Handle && l.Domain == 0)
		ascending := i == 0 || bytes.Compare(c.Links[i-1].Token[:], l.Token[:]) < 0
		if r.short || len(l.Record) == 0 || l.Token == c.Subject || !validKind || !ascending {
			return cloakroom.ErrMalformed
		}
		c.Links = append(c.Links, l)
	}
	return c.checkDisjoint()
}

// checkDisjoint returns [cloakroom.ErrMalformed] if a field and a link have the same token. Fields
// and links must be sorted.
func (c *Command) checkDisjoint() error {
	links := c.Links
	for i := range c.Fields {
		for len(links) > 0 {
			order := bytes.Compare(links[0].Token[:], c.Fields[i].Token[:])
			if order == 0 {
				return cloakroom.ErrMalformed
			}
			if order > 0 {
				break
			}
			links = links[1:]
		}
	}
	return nil
}

// AppendStored appends to dst the record that a shard stores under the link's token.
func (l *Link) AppendStored(dst []byte) []byte {
	if l.Kind == Handle {
		return append(append(dst, formatHandle<<4), l.Record...)
	}
	s := SubjectRecord{Domain: l.Domain, Secondary: true, Sealed: l.Record}
	return s.Append(dst)
}

// DecodeHandle returns the link's encrypted record, given the bytes stored under a handle's token.
// The result shares memory with stored. If stored is not a handle, the error is [cloakroom.ErrMalformed].
func DecodeHandle(stored []byte) ([]byte, error) {
	if !IsHandle(stored) || len(stored) < 2 || len(stored) > 1+MaxLinkRecordBytes {
		return nil, cloakroom.ErrMalformed
	}
	return stored[1:], nil
}

// IsHandle reports whether a stored record is a handle, forwarded or not. It looks only at the first
// byte, so stored must not be a field's record.
func IsHandle(stored []byte) bool {
	return len(stored) > 0 && stored[0]&^handleForwarded == formatHandle<<4
}

// IsForward reports whether a stored record is a forwarded handle. stored must not be a field's record.
func IsForward(stored []byte) bool { return IsHandle(stored) && stored[0]&handleForwarded != 0 }

// AppendForward appends to dst the record that a shard stores for a forwarded handle.
func AppendForward(dst, encrypted []byte) []byte {
	return append(append(dst, formatHandle<<4|handleForwarded), encrypted...)
}

// Links is the list of links in a subject record: a kind and a token for each link, with the tokens
// strictly ascending.
type Links []byte

const storedLinkBytes = 1 + 16

// Len returns the number of links.
func (l Links) Len() int { return len(l) / storedLinkBytes }

// At returns link i.
func (l Links) At(i int) (LinkKind, cloakroom.RecordToken) {
	at := l[i*storedLinkBytes:][:storedLinkBytes]
	return LinkKind(at[0]), cloakroom.RecordToken(at[1:])
}

// AppendMerged appends the links of l and added to dst, in token order. Both must be sorted and have no
// token in common.
func (l Links) AppendMerged(dst Links, added []Link) Links {
	for i := range added {
		token := added[i].Token[:]
		for len(l) > 0 && bytes.Compare(l[1:storedLinkBytes], token) < 0 {
			dst = append(dst, l[:storedLinkBytes]...)
			l = l[storedLinkBytes:]
		}
		dst = append(append(dst, byte(added[i].Kind)), token...)
	}
	return append(dst, l...)
}

// AppendSecondary appends a link to a secondary pseudonym. token must be greater than every token in l.
func (l Links) AppendSecondary(token cloakroom.RecordToken) Links {
	return append(append(l, byte(Secondary)), token[:]...)
}

// valid reports whether l is well formed, sorted and within MaxLinks. The links of a tombstone
// (erased is true) must all be secondary pseudonyms.
func (l Links) valid(erased bool) bool {
	if len(l)%storedLinkBytes != 0 || l.Len() > MaxLinks {
		return false
	}
	for i := range l.Len() {
		if kind, _ := l.At(i); kind != Secondary && (kind != Handle || erased) {
			return false
		}
		if i > 0 && bytes.Compare(l[(i-1)*storedLinkBytes+1:i*storedLinkBytes], l[i*storedLinkBytes+1:(i+1)*storedLinkBytes]) >= 0 {
			return false
		}
	}
	return true
}

// Secondaries returns the tokens of the links of kind [Secondary].
func (l Links) Secondaries() (tokens []cloakroom.RecordToken) {
	for i := range l.Len() {
		if kind, token := l.At(i); kind == Secondary {
			tokens = append(tokens, token)
		}
	}
	return tokens
}
