package record

import (
	"encoding/binary"
	"runtime"

	"cloakroom"
	"cloakroom/securemem"
)

// Opener opens records of one field, many in a row: it remembers the sealing
// keys and the additional data that they share. It serves one goroutine, holds
// nothing secret, and goes back with Close.
type Opener struct {
	room *Room
	ad   additional

	// A page mixes the keys of all nodes and their restarts. The directory counts sealing
	// numbers up, so the low bits give recent keys a place each.
	keys [16]openingKey
}

type openingKey struct {
	aead   *securemem.AEAD // of epoch and number; nil at first
	epoch  cloakroom.Epoch
	number cloakroom.SealingNumber
}

func newOpener(r *Room) *Opener {
	o := &Opener{room: r}
	o.ad.setCluster(r.cluster)
	return o
}

// Opener returns an opener for records of field f.
func (r *Room) Opener(f cloakroom.FieldNumber) *Opener {
	o := r.openers.Get().(*Opener)
	o.ad.setField(f)
	return o
}

// Close gives the opener back. It must not be used any more.
func (o *Opener) Close() {
	clear(o.keys[:]) // so that the keyring can drop them
	o.room.openers.Put(o)
}

// Open proves that rec was sealed for this token and field and returns its
// value, which it appends to dst together with its length and padding, and its
// header. dst is guarded memory with room for len(rec) more bytes: Open never
// moves it, since that would put plaintext on the heap, and returns
// [cloakroom.ErrTooLarge] when the room is short. Everything else that can be
// wrong with a record is [ErrRecord]; when its key is not in the keyring, the
// error is the keyring's.
//
// It does not allocate.
func (o *Opener) Open(dst []byte, tok *cloakroom.Token, rec []byte) (value []byte, h Header, err error) {
	if value, err = o.Value(dst, tok, rec); err == nil {
		err = h.Parse(rec)
	}
	return value, h, err
}

// Value is [Opener.Open] for a caller that does not need the header.
func (o *Opener) Value(dst []byte, tok *cloakroom.Token, rec []byte) ([]byte, error) {
	n := headerLen(rec)
	if n == 0 {
		return nil, ErrRecord
	}
	if cap(dst)-len(dst) < len(rec) {
		return nil, cloakroom.ErrTooLarge
	}
	ad := o.ad.of(rec[:n], tok)
	epoch, number := keyOf(rec)
	key := &o.keys[uint(number)%uint(len(o.keys))]
	if key.aead == nil || key.number != number || key.epoch != epoch {
		aead, err := o.room.keys.Opening(epoch, number)
		if err != nil {
			return nil, err
		}
		*key = openingKey{aead, epoch, number}
	}
	plain, err := key.aead.Open(dst[len(dst):], rec[n:n+nonceBytes], rec[n+nonceBytes:], ad)
	runtime.KeepAlive(o)
	if err != nil {
		return nil, ErrRecord
	}
	value, ok := unpad(plain)
	if !ok {
		return nil, ErrRecord
	}
	return value, nil
}

// Open opens one record, see [Opener.Open]. For more than one record of a
// field an Opener is faster.
func (r *Room) Open(dst []byte, tok cloakroom.Token, f cloakroom.FieldNumber, rec []byte) (value []byte, h Header, err error) {
	o := r.Opener(f)
	value, h, err = o.Open(dst, &tok, rec)
	o.Close()
	return value, h, err
}

// ValueLen returns the length of the value in a record. It opens the record in guarded
// memory of its own.
func (r *Room) ValueLen(tok cloakroom.Token, f cloakroom.FieldNumber, rec []byte) (length int, err error) {
	n := headerLen(rec)
	if n == 0 {
		return 0, ErrRecord
	}
	aead, err := r.keys.Opening(keyOf(rec))
	if err != nil {
		return 0, err
	}
	defer runtime.KeepAlive(aead)
	o := r.Opener(f)
	defer o.Close()
	sealed := rec[n+nonceBytes:]
	r.pads.with(len(sealed)-tagBytes, func(pad []byte) {
		if _, err = aead.Open(pad[:0], rec[n:n+nonceBytes], sealed, o.ad.of(rec[:n], &tok)); err == nil {
			length = int(binary.BigEndian.Uint16(pad))
		}
	})
	if err != nil {
		return 0, ErrRecord
	}
	return length, nil
}

// unpad takes the value out of a plaintext and insists on the one form that
// Seal writes: the smallest class, zeros behind the value.
func unpad(plain []byte) (value []byte, ok bool) {
	n := int(binary.BigEndian.Uint16(plain))
	if class(n) != len(plain) {
		return nil, false
	}
	// The padding lies in the last 64 bytes. Shifting the value out of each word makes the
	// loop as long for every value of a class, so the processor predicts its end.
	end := lengthBytes + n
	var rest uint64
	for at := max(len(plain)-64, 0); at < len(plain); at += 8 {
		rest |= binary.LittleEndian.Uint64(plain[at:at+8]) >> uint(8*max(end-at, 0))
	}
	return plain[lengthBytes:end:end], rest == 0
}
