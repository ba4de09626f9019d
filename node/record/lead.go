package record

import "cloakroom"

// Lead is what lies sealed under a handle. Its plaintext has one of three lengths:
//
//	offset  size  content
//	0       16    ID
//	16      8     [Issuer, from level 1 on]
//	24      32    [From and Root, if the source was tied to an existing person]
type Lead struct {
	ID     cloakroom.Pseudonym
	Domain cloakroom.Domain // of ID; it stands in the record's header
	Issuer IssuerTag        // zero: unknown, or the lead is a further domain's
	From   cloakroom.Token  // the handle of the tied source
	Root   cloakroom.Token  // the handles of the person's further domains follow from it
}

// Tied reports whether the source came after the person.
func (l *Lead) Tied() bool { return l.From != cloakroom.Token{} }

// IssuerTag tells whether two sources of one person have the same issuer. The tags of
// two people cannot be compared.
type IssuerTag [8]byte

// IssuerTag returns the tag of an issuer for the person with that first pseudonym.
func (r *Room) IssuerTag(id cloakroom.Pseudonym, issuer []byte) IssuerTag {
	var sum [32]byte
	r.keys.SourceMAC(&sum, contextIssuer, id[:], issuer)
	clear(id[:]) // it is on the heap
	sum[0] |= 1  // zero means unknown
	return IssuerTag(sum[:])
}

const (
	bareLead   = 16
	taggedLead = bareLead + 8
	tiedLead   = taggedLead + 32
)

// SealLead appends a sealed lead to dst, to be kept under tok. Unless it is tied, it
// takes [SealedPseudonym] bytes.
func (r *Room) SealLead(dst []byte, tok cloakroom.Token, l Lead) ([]byte, error) {
	var text [tiedLead]byte
	copy(text[:], l.ID[:])
	copy(text[bareLead:], l.Issuer[:])
	copy(text[taggedLead:], l.From[:])
	copy(text[taggedLead+16:], l.Root[:])
	size := bareLead
	if l.Tied() {
		size = tiedLead
	} else if l.Issuer != (IssuerTag{}) {
		size = taggedLead
	}
	return r.Seal(dst, tok, cloakroom.AliasField, l.Domain, 0, false, text[:size])
}

// OpenLead opens what was sealed for this token. It returns [ErrRecord] for anything else.
func (r *Room) OpenLead(tok cloakroom.Token, rec []byte) (Lead, error) {
	if len(rec) > len(draws{}) {
		return Lead{}, ErrRecord
	}
	// On the heap, as in every request that names it: a pseudonym is no value.
	b := r.draws.Get().(*draws)
	defer r.draws.Put(b)
	defer clear(b[:len(rec)])
	text, h, err := r.Open(b[:0], tok, cloakroom.AliasField, rec)
	if err != nil {
		return Lead{}, err
	}
	l := Lead{Domain: h.Domain}
	switch len(text) {
	case tiedLead:
		l.From, l.Root = cloakroom.Token(text[taggedLead:]), cloakroom.Token(text[taggedLead+16:])
		fallthrough
	case taggedLead:
		l.Issuer = IssuerTag(text[bareLead:])
		fallthrough
	case bareLead:
		l.ID = cloakroom.Pseudonym(text)
		return l, nil
	}
	return Lead{}, ErrRecord
}
