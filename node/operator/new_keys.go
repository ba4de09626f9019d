package operator

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"

	"cloakroom"
	"cloakroom/internal/sysapi"
)

// namedRecipients are the recipients of new shares and tokens that a caller has named last. They are too long
// for the query of the call with the share, which therefore has their hash.
type namedRecipients struct {
	hash string
	sysapi.Recipients
}

func (x *exchange) nameRecipients() (any, error) {
	named := new(namedRecipients)
	if err := x.decode(&named.Recipients); err != nil {
		return nil, err
	}
	text, _ := json.Marshal(named.Recipients) // it has only numbers and strings
	sum := sha256.Sum256(text)
	named.hash = hex.EncodeToString(sum[:])
	x.server.recipients.Store(named)
	return map[string]string{"hash": named.hash}, nil
}

// recipientsOf returns the recipients with that hash.
func (s *Server) recipientsOf(hash string) (*sysapi.Recipients, error) {
	if named := s.recipients.Load(); named != nil && named.hash == hash {
		return &named.Recipients, nil
	}
	return nil, cloakroom.Because(cloakroom.ErrState, "somebody has named other recipients meanwhile: give the share again")
}
