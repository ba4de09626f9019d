package store

import (
	"cloakroom"
	"cloakroom/node/record"
)

// Tokens tells package cluster which records belong to a subject, so that the cluster can remove erased
// subjects from an older copy of a shard.
type Tokens struct {
	// Records returns the record codec. It is a function because the cluster opens before the codec exists.
	Records func() *record.Codec
}

// Fields returns the record tokens of those fields of a subject.
func (t Tokens) Fields(subject cloakroom.RecordToken, numbers []cloakroom.FieldNumber) ([]cloakroom.RecordToken, error) {
	id, err := t.Records().IDOf(cloakroom.SubjectField, subject)
	tokens := make([]cloakroom.RecordToken, len(numbers))
	for i := 0; err == nil && i < len(numbers); i++ {
		tokens[i], err = t.Records().Token(numbers[i], id)
	}
	return tokens, err
}

// Behind returns the token of the subject to which a secondary pseudonym points, from its encrypted target.
func (t Tokens) Behind(secondary cloakroom.RecordToken, encrypted []byte) (cloakroom.RecordToken, error) {
	id, err := t.Records().IDOf(cloakroom.SubjectField, secondary)
	if err == nil {
		id, err = openSecondary(t.Records(), id, encrypted)
	}
	if err != nil {
		return cloakroom.RecordToken{}, err
	}
	return t.Records().Token(cloakroom.SubjectField, id)
}
