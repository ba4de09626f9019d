package write

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"hash"
	"io"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/internal/actions"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/api"
	"cloakroom/securemem"
)

// idempotency holds the values derived from an Idempotency-Key. The same key and principal give the same tag.
// With the same body they also give the same versions. So a shard can tell a retry from a reused key by
// comparing tag and version with the subject record (cluster/command).
type idempotency struct {
	given bool
	tag   command.KeyTag
	ids   [32]byte // PRF(principal, key): the HMAC key for deriving the items' pseudonyms
	body  [32]byte // PRF(principal, key, action, id, body): the HMAC key for deriving their versions
}

// Contexts for MACs under the keyring's request key, so that its three uses give unrelated results.
const (
	contextTag      = "idempotency/tag"
	contextIDs      = "idempotency/ids"
	contextVersions = "idempotency/versions"
)

// idempotency derives the tag and the keys for ids and versions from the request's Idempotency-Key. fixed identifies
// the subject that the request names outside its body, if any, so that one body gives different versions for different
// subjects.
func (wr *Writer) idempotency(req *api.WriteRequest, c *access.Caller, action actions.Action,
	fixed cloakroom.Pseudonym) idempotency {
	if len(req.IdempotencyKey) == 0 {
		return idempotency{}
	}
	k := idempotency{given: true}
	name := []byte(c.Principal)
	id := fixed
	defer clear(id[:]) // it is on the heap
	var tag, body [32]byte
	wr.Keys.RequestMAC(&tag, contextTag, name, req.IdempotencyKey)
	k.tag = command.KeyTag(tag[:])
	k.tag[0] |= 1 // zero means: no key
	wr.Keys.RequestMAC(&k.ids, contextIDs, name, req.IdempotencyKey)
	body = securemem.SHA256(req.Body)
	wr.Keys.RequestMAC(&k.body, contextVersions, name, req.IdempotencyKey, []byte(action), id[:], body[:])
	return k
}

// identify gives every item its pseudonym, version and shard.
func (w *write) identify() error {
	var fixed cloakroom.Pseudonym
	if !w.Batch && w.items[0].HasID {
		fixed = w.items[0].ID
	}
	if w.person != nil {
		fixed = cloakroom.Pseudonym(w.person.Handle) // the same body for two people must give two versions
	}
	w.key = w.idempotency(w.req, w.caller, w.Action, fixed)
	const perItem = 16 + 8 // a pseudonym and a version
	random := make([]byte, perItem*len(w.items))
	if _, err := io.ReadFull(w.Random, random); err != nil {
		return err
	}
	ids := make([]cloakroom.Pseudonym, len(w.items))
	defer clear(ids)
	defer clear(random)
	derived := w.key.deriver()
	defer clear(derived.buf)
	for i := range w.items {
		d := &w.drafts[i]
		d.id = cloakroom.Pseudonym(random[i*perItem:])
		d.command.Version = cloakroom.Version(random[i*perItem+16:])
		d.command.KeyTag = w.key.tag
		if w.key.given {
			d.command.Version = cloakroom.Version(derived.sum(derived.versions, i))
			if !w.items[i].HasID {
				d.id = cloakroom.Pseudonym(derived.sum(derived.ids, i))
			}
		}
		d.id.SetRandomForm()
		if w.items[i].HasID {
			d.id = w.items[i].ID
		}
		d.callerID = d.id
		if main, secondary := w.targets[i]; secondary {
			d.id = main.ID
		}
		if w.person != nil {
			d.id = w.person.ID
			d.callerID = w.person.callerID
		}
		ids[i] = d.id
	}
	slots := make([]cloakroom.Slot, len(ids))
	w.Records.Slots(ids, slots)
	for i := range w.drafts {
		w.drafts[i].slot = slots[i]
		w.drafts[i].shard = w.rules.View.ShardOf(slots[i])
	}
	return nil
}

// deriver makes the ids and versions of the items of one idempotent request:
// HMAC-SHA-256 of the position, so that a retry finds the same again.
type deriver struct {
	ids, versions hash.Hash
	buf           []byte // scratch: holds a position, and then its HMAC
}

func (k *idempotency) deriver() deriver {
	if !k.given {
		return deriver{}
	}
	return deriver{
		ids:      hmac.New(sha256.New, k.ids[:]),  // not secret: it gives only this request's ids
		versions: hmac.New(sha256.New, k.body[:]), // not secret: it gives only this request's versions
		buf:      make([]byte, sha256.Size),
	}
}

// sum returns the HMAC h of position i. The result is valid until the next call.
func (v *deriver) sum(h hash.Hash, i int) []byte {
	h.Reset()
	h.Write(binary.BigEndian.AppendUint32(v.buf[:0], uint32(i)))
	return h.Sum(v.buf[:0])
}

// ErasureVersion returns the new version that the erasure of id carries, and the tag that identifies the request's
// Idempotency-Key. Both are derived from that key, so a retry gets the same ones. Without a key, the version is random.
func (wr *Writer) ErasureVersion(req *api.WriteRequest,
	id cloakroom.Pseudonym) (version cloakroom.Version, tag command.KeyTag, err error) {
	key := wr.idempotency(req, req.Caller, "", id)
	if !key.given {
		_, err = io.ReadFull(wr.Random, version[:])
		return version, key.tag, err
	}
	derived := key.deriver()
	return cloakroom.Version(derived.sum(derived.versions, 0)), key.tag, nil
}
