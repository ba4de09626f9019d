package gate

import (
	"context"
	"encoding/binary"
	"slices"

	"cloakroom"
	"cloakroom/cluster/directory"
)

// hashing is the working memory of one charge.
type hashing struct {
	tokens []cloakroom.Token
	people directory.Persons
}

// Charge counts all of the ids or none against the budgets of an authorized call, whether
// they exist or not. A call that knows its ids charges them before it looks them up, and
// records a refusal itself.
func (g *Gate) Charge(ctx context.Context, e *Entry, ids ...cloakroom.Pseudonym) error {
	if len(e.budgets) > 0 {
		if err := g.spend(ctx, e, ids); err != nil {
			return err
		}
	}
	e.charged, e.people = true, len(ids)
	return nil
}

func (g *Gate) spend(ctx context.Context, e *Entry, ids []cloakroom.Pseudonym) error {
	h, _ := g.scratch.Get().(*hashing)
	if h == nil {
		h = new(hashing)
	}
	defer g.scratch.Put(h)
	h.tokens = slices.Grow(h.tokens[:0], len(ids))[:len(ids)]
	h.people = slices.Grow(h.people[:0], len(ids))[:len(ids)]
	if err := g.Records.Tokens(cloakroom.SubjectField, ids, h.tokens); err != nil {
		return err
	}
	for i := range h.tokens {
		// Half the bits cannot be decrypted to the pseudonym. Without the key, a caller
		// cannot choose two ids that collide.
		token := &h.tokens[i]
		h.people[i] = binary.BigEndian.Uint64(token[:8]) ^ binary.BigEndian.Uint64(token[8:])
	}
	return g.Budgets.Charge(ctx, e.Principal, e.budgets, h.people)
}
