package record

import (
	"encoding/binary"
	"fmt"
	"io"

	"cloakroom"
)

// A person who is known by an issuer (an identity provider) and a subject (its
// name for the person) is found by a handle: HMAC-SHA-256 under the source key,
// cut to a token's 16 bytes. Under the handle lies a sealed pseudonym. Another
// one, per further domain, leads to the person's pseudonym of that domain.
//
// The handle also says in which slot the person's records are, and every
// pseudonym of the person is drawn into it, so that one command in one shard
// makes, finds or erases all there is of somebody.

// The contexts of the source key; each names one use.
const (
	contextHandle  = "source/handle"
	contextIssuer  = "source/issuer"
	contextDomain  = "source/domain"
	contextVersion = "source/version"
	contextUnique  = "source/unique"
	contextActor   = "source/actor"
)

// Handle returns the token under which the person is found whom issuer calls
// subject. Both lie in guarded memory and nothing of them stays behind.
func (r *Room) Handle(issuer, subject []byte) cloakroom.Token {
	var sum [32]byte
	r.keys.SourceMAC(&sum, contextHandle, issuer, subject)
	return cloakroom.Token(sum[:16])
}

// ActorHash returns a keyed hash of an actor, which is the same on every node.
func (r *Room) ActorHash(actor []byte) uint64 {
	var sum [32]byte
	r.keys.SourceMAC(&sum, contextActor, actor)
	return binary.BigEndian.Uint64(sum[:])
}

// DomainHandle returns the token under which the pseudonym of a further domain
// is found of the person with that handle.
func (r *Room) DomainHandle(handle cloakroom.Token, domain cloakroom.Domain) cloakroom.Token {
	var number [2]byte
	binary.BigEndian.PutUint16(number[:], uint16(domain))
	var sum [32]byte
	r.keys.SourceMAC(&sum, contextDomain, handle[:], number[:])
	return cloakroom.Token(sum[:16])
}

// DomainVersion returns a keyed hash of a subject's version. The hashes for two domains
// cannot be matched without the key.
func (r *Room) DomainVersion(domain cloakroom.Domain, version cloakroom.Version) cloakroom.Version {
	var sum [32]byte
	r.keys.SourceMAC(&sum, contextVersion, version[:], binary.BigEndian.AppendUint16(nil, uint16(domain)))
	return cloakroom.Version(sum[:])
}

// ValueToken returns the token under which a value of a unique field is reserved. form is the
// value as it is compared, in guarded memory.
func (r *Room) ValueToken(f cloakroom.FieldNumber, form []byte) cloakroom.Token {
	var sum [32]byte
	r.keys.SourceMAC(&sum, contextUnique, []byte{byte(f >> 8), byte(f)}, form)
	return cloakroom.Token(sum[:16])
}

// HandleSlot returns the slot that owns a handle and all pseudonyms of its
// person: the first 12 bits of the handle under the slot key, like an id's. The
// bits of the handle itself would not do, since a shard's index counts on them
// being spread.
func (r *Room) HandleSlot(handle cloakroom.Token) cloakroom.Slot {
	return r.Slot(cloakroom.Pseudonym(handle))
}

// Draw returns a new random pseudonym of a slot, from random. Every pseudonym of
// the slot is as likely as any other.
//
// Drawing ids until one falls into the slot takes 4,096 of them. The slot is the
// beginning of the id's block under the slot key, which is a permutation: so
// this draws among the blocks that begin with the slot, turns each back, and
// takes the first that has the form of a version-4 UUID, one in 64.
func (r *Room) Draw(slot cloakroom.Slot, random io.Reader) (cloakroom.Pseudonym, error) {
	c := r.keys.SlotCipher()
	b := r.draws.Get().(*draws)
	defer r.draws.Put(b)
	defer clear(b[:])
	for {
		if _, err := io.ReadFull(random, b[:]); err != nil {
			return cloakroom.Pseudonym{}, fmt.Errorf("draw pseudonym: %w", err)
		}
		for at := 0; at < len(b); at += 16 {
			putSlot(b[at:], slot)
		}
		c.DecryptAll(b[:], b[:])
		for at := 0; at < len(b); at += 16 {
			if id := b[at:]; id[6]>>4 == 4 && id[8]>>6 == 2 {
				return cloakroom.Pseudonym(id), nil
			}
		}
	}
}

// DrawHandles returns a random handle for each slot. A handle need not have the form of a
// UUID, so one block is enough where [Room.Draw] takes 64.
func (r *Room) DrawHandles(slots []cloakroom.Slot, random io.Reader) ([]cloakroom.Token, error) {
	b := make([]byte, 16*len(slots))
	if _, err := io.ReadFull(random, b); err != nil {
		return nil, fmt.Errorf("draw handles: %w", err)
	}
	for i, slot := range slots {
		putSlot(b[16*i:], slot)
	}
	r.keys.SlotCipher().DecryptAll(b, b)
	handles := make([]cloakroom.Token, len(slots))
	for i := range handles {
		handles[i] = cloakroom.Token(b[16*i:])
	}
	return handles, nil
}

// putSlot overwrites the first 12 bits of a block.
func putSlot(block []byte, slot cloakroom.Slot) {
	block[0], block[1] = byte(slot>>4), byte(slot<<4)|block[1]&0x0f
}

// draws is memory for 32 blocks of Draw or Slots, or for one record to open.
type draws [32 * 16]byte

// SealedPseudonym is the length of the record of a pseudonym, in bytes.
const SealedPseudonym = fixedHeader + nonceBytes + 2*minClass + tagBytes

// OpenPseudonym returns the pseudonym of the [Lead] that was sealed for this token, and
// its domain.
func (r *Room) OpenPseudonym(tok cloakroom.Token, rec []byte) (cloakroom.Pseudonym, cloakroom.Domain, error) {
	lead, err := r.OpenLead(tok, rec)
	return lead.ID, lead.Domain, err
}
