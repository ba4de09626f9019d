package subjects

import (
	"cloakroom"
	"cloakroom/node/record"
)

// Tokens tells package cluster which records belong to a subject, so that it can take
// the erased out of an older copy.
type Tokens struct {
	// Records returns the record room. The cluster opens before the node has one.
	Records func() *record.Room
}

// Fields returns the tokens of those fields of a subject.
func (t Tokens) Fields(subject cloakroom.Token, numbers []cloakroom.FieldNumber) ([]cloakroom.Token, error) {
	id, err := t.Records().IDOf(cloakroom.SubjectField, subject)
	tokens := make([]cloakroom.Token, len(numbers))
	for i := 0; err == nil && i < len(numbers); i++ {
		tokens[i], err = t.Records().Token(numbers[i], id)
	}
	return tokens, err
}

// Behind returns the token of the subject whose alias this is.
func (t Tokens) Behind(alias cloakroom.Token, sealed []byte) (cloakroom.Token, error) {
	id, err := t.Records().IDOf(cloakroom.SubjectField, alias)
	if err == nil {
		id, err = openAlias(t.Records(), id, sealed)
	}
	if err != nil {
		return cloakroom.Token{}, err
	}
	return t.Records().Token(cloakroom.SubjectField, id)
}
