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
func (t Tokens) Fields(subject cloakroom.Token, numbers []cloakroom.FieldNumber) ([]cloakroom.Token, error) {
	id, err := t.Records().IDOf(cloakroom.SubjectField, subject)
	tokens := make([]cloakroom.Token, len(numbers))
	for i := 0; err == nil && i < len(numbers); i++ {
		tokens[i], err = t.Records().Token(numbers[i], id)
	}
	return tokens, err
}

// Behind returns the token of the subject to which an alias points, from the alias's encrypted target.
func (t Tokens) Behind(alias cloakroom.Token, encrypted []byte) (cloakroom.Token, error) {
	id, err := t.Records().IDOf(cloakroom.SubjectField, alias)
	if err == nil {
		id, err = openAlias(t.Records(), id, encrypted)
	}
	if err != nil {
		return cloakroom.Token{}, err
	}
	return t.Records().Token(cloakroom.SubjectField, id)
}
