package record

import (
	"cloakroom"
	"cloakroom/securemem"
)

// A record token is one AES-256 block: the id, encrypted with the field's token key. Encryption
// is a permutation, so two ids never share a token, and the key recovers the id from the token.
// Ids are random, so a plain block cipher is enough.

// block is a pooled buffer for encrypting one id. Arguments of a cipher behind an interface escape
// to the heap, so a local variable would cost an allocation on a hot path.
type block struct{ in, out [16]byte }

// release wipes b and returns it to the pool.
func (r *Codec) release(b *block) {
	*b = block{}
	r.blocks.Put(b)
}

// Token returns the record token under which field f of the subject id is stored.
func (r *Codec) Token(f cloakroom.FieldNumber, id cloakroom.Pseudonym) (cloakroom.RecordToken, error) {
	c, err := r.keys.TokenCipher(f)
	if err != nil {
		return cloakroom.RecordToken{}, err
	}
	b := r.blocks.Get().(*block)
	defer r.release(b)
	b.in = id
	c.Encrypt(b.out[:], b.in[:])
	return b.out, nil
}

// Tokens writes to dst the record token of each id: the key under which that subject's record of field f is stored.
// dst must be at least as long as ids. Tokens does not allocate.
func (r *Codec) Tokens(f cloakroom.FieldNumber, ids []cloakroom.Pseudonym, dst []cloakroom.RecordToken) error {
	c, err := r.keys.TokenCipher(f)
	if err != nil {
		return err
	}
	c.EncryptAll(securemem.ViewBlocks(dst[:len(ids)]), securemem.ViewBlocks(ids))
	return nil
}

// IDOf returns the id that a token was derived from. The sweep of expired subjects has only the token
// of the subject record, and needs the id to find the subject's other records.
func (r *Codec) IDOf(f cloakroom.FieldNumber, tok cloakroom.RecordToken) (cloakroom.Pseudonym, error) {
	c, err := r.keys.TokenCipher(f)
	if err != nil {
		return cloakroom.Pseudonym{}, err
	}
	b := r.blocks.Get().(*block)
	defer r.release(b)
	b.in = tok
	c.Decrypt(b.out[:], b.in[:])
	return b.out, nil
}

// IDsOf is [Codec.IDOf] for many tokens. dst must be at least as long as tokens.
func (r *Codec) IDsOf(f cloakroom.FieldNumber, tokens []cloakroom.RecordToken, dst []cloakroom.Pseudonym) error {
	c, err := r.keys.TokenCipher(f)
	if err != nil {
		return err
	}
	c.DecryptAll(securemem.ViewBlocks(dst[:len(tokens)]), securemem.ViewBlocks(tokens))
	return nil
}

// Slot returns the slot of an id: the first 12 bits of the id encrypted with the slot key.
func (r *Codec) Slot(id cloakroom.Pseudonym) cloakroom.Slot {
	b := r.blocks.Get().(*block)
	defer r.release(b)
	b.in = id
	r.keys.SlotCipher().Encrypt(b.out[:], b.in[:])
	return slotOf(b.out[:])
}

// Slots writes the slots of ids to dst, which must be at least as long.
func (r *Codec) Slots(ids []cloakroom.Pseudonym, dst []cloakroom.Slot) {
	b := r.buffers.Get().(*blockBuffer)
	out := b[:min(len(b), 16*len(ids))]
	for dst = dst[:len(ids)]; len(ids) > 0; {
		n := min(len(ids), len(out)/16)
		r.keys.SlotCipher().EncryptAll(out[:16*n], securemem.ViewBlocks(ids[:n]))
		for i := range dst[:n] {
			dst[i] = slotOf(out[16*i : 16*i+2])
		}
		ids, dst = ids[n:], dst[n:]
	}
	clear(out)
	r.buffers.Put(b)
}

func slotOf(encrypted []byte) cloakroom.Slot {
	return cloakroom.Slot(encrypted[0])<<4 | cloakroom.Slot(encrypted[1]>>4)
}
