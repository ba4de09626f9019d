package node

import "cloakroom"

// subjectTokens tells package cluster which records belong to a subject, so that it can take
// the erased out of an older copy.
type subjectTokens struct{ *Node }

// Fields returns the tokens of those fields of a subject.
func (t subjectTokens) Fields(subject cloakroom.Token, numbers []cloakroom.FieldNumber) ([]cloakroom.Token, error) {
	id, err := t.records.IDOf(cloakroom.SubjectField, subject)
	tokens := make([]cloakroom.Token, len(numbers))
	for i := 0; err == nil && i < len(numbers); i++ {
		tokens[i], err = t.records.Token(numbers[i], id)
	}
	return tokens, err
}

// Behind returns the token of the subject whose alias this is.
func (t subjectTokens) Behind(alias cloakroom.Token, sealed []byte) (cloakroom.Token, error) {
	id, err := t.records.IDOf(cloakroom.SubjectField, alias)
	if err == nil {
		id, err = t.openAlias(id, sealed)
	}
	if err != nil {
		return cloakroom.Token{}, err
	}
	return t.records.Token(cloakroom.SubjectField, id)
}
