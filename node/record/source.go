package record

import (
	"encoding/binary"
	"fmt"
	"io"

	"cloakroom"
)

// A source is an issuer (an identity provider) and the issuer's name for a person. Its handle is
// the HMAC-SHA-256 of both under the source key, cut to the 16 bytes of a token. The person's
// encrypted pseudonym is stored under the handle. Each secondary pseudonym of the person has a further handle.
//
// The handle also determines the slot of the person's records. All pseudonyms of the person are
// drawn from that slot, so that one command in one shard can create, find or erase the whole person.

// Contexts separate the uses of the source key.
const (
	contextHandle  = "source/handle"
	contextIssuer  = "source/issuer"
	contextDomain  = "source/domain"
	contextVersion = "source/version"
	contextUnique  = "source/unique"
	contextActor   = "source/actor"
)

// Handle returns the handle of the person whom issuer calls subject. Both arguments are in
// guarded memory, and Handle leaves no copy of them.
func (r *Codec) Handle(issuer, subject []byte) cloakroom.RecordToken {
	var sum [32]byte
	r.keys.SourceMAC(&sum, contextHandle, issuer, subject)
	return cloakroom.RecordToken(sum[:16])
}

// ActorHash returns a keyed hash of an actor, which is the same on every node.
func (r *Codec) ActorHash(actor []byte) uint64 {
	var sum [32]byte
	r.keys.SourceMAC(&sum, contextActor, actor)
	return binary.BigEndian.Uint64(sum[:])
}

// DomainHandle returns the record token under which a person's secondary pseudonym in domain is stored. handle
// is the person's handle.
func (r *Codec) DomainHandle(handle cloakroom.RecordToken, domain cloakroom.Domain) cloakroom.RecordToken {
	var number [2]byte
	binary.BigEndian.PutUint16(number[:], uint16(domain))
	var sum [32]byte
	r.keys.SourceMAC(&sum, contextDomain, handle[:], number[:])
	clear(handle[:]) // it has escaped to the heap, and is the pseudonym if the source is tied
	return cloakroom.RecordToken(sum[:16])
}

// DomainVersion returns a keyed hash of a subject's version. The hashes for two domains
// cannot be matched without the key.
func (r *Codec) DomainVersion(domain cloakroom.Domain, version cloakroom.Version) cloakroom.Version {
	var sum [32]byte
	r.keys.SourceMAC(&sum, contextVersion, version[:], binary.BigEndian.AppendUint16(nil, uint16(domain)))
	return cloakroom.Version(sum[:])
}

// ValueToken returns the record token under which a value of a unique field is reserved. form is the value as it is compared, in
// guarded memory.
func (r *Codec) ValueToken(f cloakroom.FieldNumber, form []byte) cloakroom.RecordToken {
	var sum [32]byte
	b := r.blocks.Get().(*block) // this runs inside securemem.Do, where allocating two bytes took 2 µs
	defer r.release(b)
	r.keys.SourceMAC(&sum, contextUnique, binary.BigEndian.AppendUint16(b.in[:0], uint16(f)), form)
	return cloakroom.RecordToken(sum[:16])
}

// HandleSlot returns the slot of a handle and of all pseudonyms of its person. As for an id, the slot
// is the first 12 bits after encryption with the slot key. The handle's own first bits would not do,
// because a shard's index needs them to be evenly distributed.
func (r *Codec) HandleSlot(handle cloakroom.RecordToken) cloakroom.Slot {
	return r.Slot(cloakroom.Pseudonym(handle))
}

// Draw returns a uniformly random pseudonym that belongs to slot.
//
// Trying random ids would take 4,096 attempts on average. But an id's slot is the first 12 bits of
// the id encrypted with the slot key. So Draw decrypts random blocks that begin with the slot, and
// returns the first result that has the form of a version-4 UUID, which one in 64 has.
func (r *Codec) Draw(slot cloakroom.Slot, random io.Reader) (cloakroom.Pseudonym, error) {
	c := r.keys.SlotCipher()
	b := r.buffers.Get().(*blockBuffer)
	defer r.buffers.Put(b)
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
// UUID, so one block is enough where [Codec.Draw] takes 64.
func (r *Codec) DrawHandles(slots []cloakroom.Slot, random io.Reader) ([]cloakroom.RecordToken, error) {
	b := make([]byte, 16*len(slots))
	if _, err := io.ReadFull(random, b); err != nil {
		return nil, fmt.Errorf("draw handles: %w", err)
	}
	for i, slot := range slots {
		putSlot(b[16*i:], slot)
	}
	r.keys.SlotCipher().DecryptAll(b, b)
	handles := make([]cloakroom.RecordToken, len(slots))
	for i := range handles {
		handles[i] = cloakroom.RecordToken(b[16*i:])
	}
	return handles, nil
}

// putSlot overwrites the first 12 bits of a block.
func putSlot(block []byte, slot cloakroom.Slot) {
	block[0], block[1] = byte(slot>>4), byte(slot<<4)|block[1]&0x0f
}

// blockBuffer is scratch space: 32 AES blocks for Draw or Slots, or one decrypted reference.
type blockBuffer [32 * 16]byte

// SealedPseudonym is the length of the record of a pseudonym, in bytes.
const SealedPseudonym = fixedHeader + nonceBytes + 2*minPaddedLen + tagBytes

// OpenPseudonym decrypts the [Reference] that is stored under tok and returns its pseudonym and domain.
func (r *Codec) OpenPseudonym(tok cloakroom.RecordToken, rec []byte) (cloakroom.Pseudonym, cloakroom.Domain, error) {
	ref, err := r.OpenReference(tok, rec)
	return ref.ID, ref.Domain, err
}
