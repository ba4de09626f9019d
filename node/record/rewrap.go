package record

import (
	"encoding/binary"
	"fmt"
	"io"
	"runtime"
	"slices"

	"cloakroom"
)

// Rewrapper encrypts records again under the active epoch. It is not safe for concurrent use.
//
// A record does not name its field, which is part of its additional data. So the Rewrapper tries the
// field numbers, the most recent first, until the tag matches. That needs neither the schema nor the
// record's subject, so it misses no record.
type Rewrapper struct {
	codec  *Codec
	ad     additionalData
	fields []cloakroom.FieldNumber
}

// Rewrapper returns a new Rewrapper.
func (r *Codec) Rewrapper() *Rewrapper {
	w := &Rewrapper{codec: r}
	w.ad.setCluster(r.cluster)
	for f := cloakroom.AliasField; f < cloakroom.FirstField+cloakroom.MaxFields; f++ {
		w.fields = append(w.fields, f)
	}
	return w
}

// Append re-encrypts rec under the active epoch and appends the result to dst. It returns [ErrRecord] if rec is damaged or was
// not encrypted for the record token tok. For speed, put one securemem.Do around a loop of calls.
func (w *Rewrapper) Append(dst []byte, tok *cloakroom.RecordToken, rec []byte) ([]byte, error) {
	n := headerLen(rec)
	if n == 0 {
		return dst, ErrRecord
	}
	from, err := w.codec.keys.Opening(keyOf(rec))
	if err != nil {
		return dst, err
	}
	defer runtime.KeepAlive(from)
	epoch, number, to, err := w.codec.keys.Sealing(1)
	if err != nil {
		return dst, err
	}
	defer runtime.KeepAlive(to)
	out := append(slices.Grow(dst, len(rec)), rec[:n+nonceBytes]...)
	header, nonce := out[len(dst):len(dst)+n], out[len(dst)+n:]
	binary.BigEndian.PutUint16(header[1:], uint16(epoch))
	binary.BigEndian.PutUint32(header[3:], uint32(number))
	if _, err := io.ReadFull(w.codec.rand, nonce); err != nil {
		return dst, fmt.Errorf("make nonce: %w", err)
	}
	encrypted, err := rec[n+nonceBytes:], ErrRecord
	w.codec.pads.with(len(encrypted)-tagBytes, func(pad []byte) {
		for i, f := range w.fields {
			w.ad.setField(f)
			if _, failed := from.Open(pad[:0], rec[n:n+nonceBytes], encrypted, w.ad.of(rec[:n], tok)); failed == nil {
				copy(w.fields[1:], w.fields[:i])
				w.fields[0] = f
				dst, err = to.Seal(out, nonce, pad, w.ad.of(header, tok)), nil
				return
			}
		}
	})
	return dst, err
}
