package subjects

import (
	"context"
	"encoding/binary"
	"sync"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/node/budget"
	"cloakroom/node/record"
)

// meter charges the people of a request to the budgets of its caller.
type meter struct {
	gate    *budget.Gate
	records *record.Room
	scratch sync.Pool // of *hashing
}

// hashing is the working memory of one charge.
type hashing struct {
	tokens []cloakroom.Token
	people directory.Persons
}

// charge counts all of the ids or none, whether they exist or not. The caller audits a refusal.
func (m *meter) charge(ctx context.Context, c *caller, ids ...cloakroom.Pseudonym) error {
	if len(c.budgets) == 0 {
		return nil
	}
	h, _ := m.scratch.Get().(*hashing)
	if h == nil {
		h = new(hashing)
	}
	defer m.scratch.Put(h)
	h.tokens, h.people = grow(h.tokens, len(ids)), grow(h.people, len(ids))
	if err := m.records.Tokens(cloakroom.SubjectField, ids, h.tokens); err != nil {
		return err
	}
	for i := range h.tokens {
		// Half the bits cannot be decrypted to the pseudonym. Without the key, a caller
		// cannot choose two ids that collide.
		token := &h.tokens[i]
		h.people[i] = binary.BigEndian.Uint64(token[:8]) ^ binary.BigEndian.Uint64(token[8:])
	}
	return m.gate.Charge(ctx, c.name, c.budgets, h.people)
}
