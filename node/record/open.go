package record

import (
	"encoding/binary"
	"runtime"

	"cloakroom"
	"cloakroom/securemem"
)

// Opener decrypts many records of one field. It caches their keys and their common additional data.
// It holds nothing secret and is not safe for concurrent use. Call Close to return it to its pool.
type Opener struct {
	codec *Codec
	ad    additionalData

	// keys is a cache, indexed by the low bits of the subkey number. One resolve meets the keys of all
	// nodes and their restarts. The directory assigns the numbers in order, so recent keys do not collide.
	keys [16]openingKey
}

type openingKey struct {
	aead   *securemem.AEAD // the cipher for epoch and number; nil in an unused entry
	epoch  cloakroom.Epoch
	number cloakroom.SealingNumber
}

func newOpener(r *Codec) *Opener {
	o := &Opener{codec: r}
	o.ad.setCluster(r.cluster)
	return o
}

// Opener returns an opener for records of field f.
func (r *Codec) Opener(f cloakroom.FieldNumber) *Opener {
	o := r.openers.Get().(*Opener)
	o.ad.setField(f)
	return o
}

// Close returns the opener to its pool. The opener must not be used afterwards.
func (o *Opener) Close() {
	clear(o.keys[:]) // a pooled opener must not keep ciphers alive that the keyring has evicted
	o.codec.openers.Put(o)
}

// Open authenticates and decrypts rec, the record of this token and field, and returns its value and
// header. It writes the plaintext, with length field and padding, into the spare capacity of dst.
//
// dst must be guarded memory with capacity for len(rec) more bytes. Otherwise Open returns
// [cloakroom.ErrTooLarge], because growing dst would put plaintext on the heap. It returns the
// keyring's error if the key is missing, and [ErrRecord] for any other fault of the record.
//
// Open does not allocate.
func (o *Opener) Open(dst []byte, tok *cloakroom.RecordToken, rec []byte) (value []byte, h Header, err error) {
	if value, err = o.Value(dst, tok, rec); err == nil {
		err = h.Parse(rec)
	}
	return value, h, err
}

// Value is [Opener.Open] for a caller that does not need the header.
func (o *Opener) Value(dst []byte, tok *cloakroom.RecordToken, rec []byte) ([]byte, error) {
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
		aead, err := o.codec.keys.Opening(epoch, number)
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

// Open decrypts one record, as [Opener.Open] does. For several records of a field an Opener is faster.
func (r *Codec) Open(dst []byte, tok cloakroom.RecordToken, f cloakroom.FieldNumber, rec []byte) (value []byte, h Header, err error) {
	o := r.Opener(f)
	value, h, err = o.Open(dst, &tok, rec)
	o.Close()
	return value, h, err
}

// ValueLen returns the length of the value in a record. The caller needs no guarded memory.
func (r *Codec) ValueLen(tok cloakroom.RecordToken, f cloakroom.FieldNumber, rec []byte) (length int, err error) {
	err = r.inspect(tok, f, rec, func(value []byte) { length = len(value) })
	return length, err
}

// inspect decrypts a record into a pad, and calls use with its value.
func (r *Codec) inspect(tok cloakroom.RecordToken, f cloakroom.FieldNumber, rec []byte, use func(value []byte)) error {
	n := headerLen(rec)
	if n == 0 {
		return ErrRecord
	}
	aead, err := r.keys.Opening(keyOf(rec))
	if err != nil {
		return err
	}
	defer runtime.KeepAlive(aead)
	o := r.Opener(f)
	defer o.Close()
	encrypted, err := rec[n+nonceBytes:], ErrRecord
	r.pads.with(len(encrypted)-tagBytes, func(pad []byte) {
		if _, failed := aead.Open(pad[:0], rec[n:n+nonceBytes], encrypted, o.ad.of(rec[:n], &tok)); failed != nil {
			return
		}
		if value, ok := unpad(pad); ok {
			use(value)
			err = nil
		}
	})
	return err
}

// unpad returns the value in a plaintext. It accepts only the form that Seal writes: the
// shortest padded length, and zeros after the value.
func unpad(plain []byte) (value []byte, ok bool) {
	n := int(binary.BigEndian.Uint16(plain))
	if paddedLen(n) != len(plain) {
		return nil, false
	}
	// The padding lies in the last 64 bytes. The loop reads all of them and shifts the value's bytes
	// out. Its length thus depends only on the padded length, so the processor predicts its end.
	end := lengthBytes + n
	var rest uint64
	for at := max(len(plain)-64, 0); at < len(plain); at += 8 {
		rest |= binary.LittleEndian.Uint64(plain[at:at+8]) >> uint(8*max(end-at, 0))
	}
	return plain[lengthBytes:end:end], rest == 0
}
