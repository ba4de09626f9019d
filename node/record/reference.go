package record

import "cloakroom"

// Reference points from a handle to a person's pseudonym. It is stored, encrypted, under the handle.
// Its plaintext is ID, then Issuer if that is known or the source is tied, then From and Root if the source is tied.
// docs/reference/storage-format.md#record-tokens has the bytes.
type Reference struct {
	ID     cloakroom.Pseudonym
	Domain cloakroom.Domain      // the domain of ID; stored in the record's header
	Issuer IssuerTag             // zero if unknown, or if the reference points to a secondary pseudonym
	From   cloakroom.RecordToken // the handle of the tied source
	Root   cloakroom.RecordToken // the handles of the person's secondary pseudonyms are derived from Root
}

// Tied reports whether the source was tied to a person who already existed.
func (l *Reference) Tied() bool { return l.From != cloakroom.RecordToken{} }

// IssuerTag tells whether two sources of one person have the same issuer. The tags of
// two people cannot be compared.
type IssuerTag [8]byte

// IssuerTag returns the tag of an issuer for the person whose first pseudonym is id.
func (r *Codec) IssuerTag(id cloakroom.Pseudonym, issuer []byte) IssuerTag {
	var sum [32]byte
	r.keys.SourceMAC(&sum, contextIssuer, id[:], issuer)
	clear(id[:]) // id has escaped to the heap
	sum[0] |= 1  // zero means unknown
	return IssuerTag(sum[:])
}

const (
	bareLead   = 16
	taggedLead = bareLead + 8
	tiedLead   = taggedLead + 32
)

// SealReference encrypts l for storage under tok and appends the record to dst. Unless l is tied, the
// record has [SealedPseudonym] bytes.
func (r *Codec) SealReference(dst []byte, tok cloakroom.RecordToken, l Reference) ([]byte, error) {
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

// OpenReference decrypts the reference that is stored under tok. It returns [ErrRecord] if rec is not that reference.
func (r *Codec) OpenReference(tok cloakroom.RecordToken, rec []byte) (Reference, error) {
	if len(rec) > len(blockBuffer{}) {
		return Reference{}, ErrRecord
	}
	// The heap is good enough: a reference holds no value, and requests keep pseudonyms on the heap too.
	b := r.buffers.Get().(*blockBuffer)
	defer r.buffers.Put(b)
	defer clear(b[:len(rec)])
	text, h, err := r.Open(b[:0], tok, cloakroom.AliasField, rec)
	if err != nil {
		return Reference{}, err
	}
	l := Reference{Domain: h.Domain}
	switch len(text) {
	case tiedLead:
		l.From = cloakroom.RecordToken(text[taggedLead:])
		l.Root = cloakroom.RecordToken(text[taggedLead+16:])
		fallthrough
	case taggedLead:
		l.Issuer = IssuerTag(text[bareLead:])
		fallthrough
	case bareLead:
		l.ID = cloakroom.Pseudonym(text)
		return l, nil
	}
	return Reference{}, ErrRecord
}
