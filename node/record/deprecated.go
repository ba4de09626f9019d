package record

import "cloakroom"

// Room is the former name of [Codec].
//
// Deprecated: Use Codec.
type Room = Codec

// Lead is the former name of [Reference].
//
// Deprecated: Use Reference.
type Lead = Reference

// SealLead is the former name of SealReference.
//
// Deprecated: Use SealReference.
func (r *Codec) SealLead(dst []byte, tok cloakroom.Token, to Reference) ([]byte, error) {
	return r.SealReference(dst, tok, to)
}

// OpenLead is the former name of OpenReference.
//
// Deprecated: Use OpenReference.
func (r *Codec) OpenLead(tok cloakroom.Token, rec []byte) (Reference, error) {
	return r.OpenReference(tok, rec)
}
