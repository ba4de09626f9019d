package state

import (
	"crypto/sha256"
	"fmt"
	"hash"
	"io"

	"cloakroom/internal/checksum"
	"cloakroom/internal/prefetch"
)

// copyAtOnce is how many records are copied each time the read lock is taken.
const copyAtOnce = 512

// copyAhead is how many records the copy prefetches ahead, because cells lie in random order.
const copyAhead = 12

// WriteTo writes the view as a state stream, with the records in token order. It takes the machine's
// read lock for one segment's tokens or a few hundred records at a time, and never while writing to w.
func (v *View) WriteTo(w io.Writer) (int64, error) {
	if v.segments == nil {
		panic("state: view used after Release")
	}
	out := &hashingWriter{to: w, sha: checksum.New()}
	err := out.write(v.header.append(nil))
	var sorter sorter
	var buf []byte
	for i := 0; err == nil && i < len(v.segments); i++ {
		for rest := v.sorted(v.segments[i], &sorter); err == nil && len(rest) > 0; {
			n := min(len(rest), copyAtOnce)
			buf = v.appendRecords(buf[:0], rest[:n])
			rest = rest[n:]
			err = out.write(buf)
		}
	}
	if err == nil && len(v.superseded) > 0 {
		buf = buf[:0]
		for i := range v.superseded {
			buf = v.superseded[i].append(buf)
		}
		err = out.write(buf)
	}
	if err == nil {
		err = out.write(out.sha.Sum(nil))
	}
	if err != nil {
		return out.n, fmt.Errorf("write state: %w", err)
	}
	return out.n, nil
}

// Size returns how many bytes WriteTo writes. It copies no record.
func (v *View) Size() int64 {
	n := int64(len(v.header.append(nil)) + len(v.superseded)*supersededBytes + sha256.Size)
	for _, s := range v.segments {
		v.machine.mu.RLock()
		n += v.machine.streamSize(s)
		v.machine.mu.RUnlock()
	}
	return n
}

// streamSize returns how many bytes the segment's records take in a stream.
func (m *Machine) streamSize(s *segment) (bytes int64) {
	for at := range s.buckets {
		s.prefetchAfter(m.slab, at)
		b := s.bucket(at)
		for i := range bucketEntries {
			if ref := b.ref(i); ref != 0 {
				first, rest := m.heads.record(m.slab.Bytes(ref), b.flags(i))
				bytes += int64(recordHead + len(first) + len(rest))
			}
		}
	}
	return bytes
}

// sorted returns the entries of a segment in token order. They are valid until the next call.
func (v *View) sorted(s *segment, by *sorter) []entry {
	v.machine.mu.RLock()
	by.entries = s.appendEntries(v.machine.slab, by.entries[:0])
	v.machine.mu.RUnlock()
	return by.sort(s.depth)
}

func (v *View) appendRecords(dst []byte, entries []entry) []byte {
	v.machine.mu.RLock()
	defer v.machine.mu.RUnlock()
	for i := range entries {
		if i+copyAhead < len(entries) {
			prefetch.Bytes(v.machine.slab.Bytes(entries[i+copyAhead].ref))
		}
		e := &entries[i]
		first, rest := v.machine.heads.record(v.machine.slab.Bytes(e.ref), e.flags)
		dst = appendRecordHead(dst, &e.token, len(first)+len(rest), e.flags)
		dst = append(append(dst, first...), rest...)
	}
	return dst
}

// hashingWriter counts and hashes the bytes that it writes.
type hashingWriter struct {
	to  io.Writer
	sha hash.Hash
	n   int64
}

func (w *hashingWriter) write(b []byte) error {
	n, err := w.to.Write(b)
	w.n += int64(n)
	w.sha.Write(b[:n])
	if err == nil && n < len(b) {
		err = io.ErrShortWrite
	}
	return err
}
