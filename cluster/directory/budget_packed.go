package directory

import (
	"encoding/binary"
	"io"
	"maps"
	"slices"

	"cloakroom"
)

const (
	// maxPackedHashes bounds the hashes of a packed account, because each of its debits unpacks all of them.
	maxPackedHashes = 2048
	// maxPackedWords bounds the packed accounts of one principal to 256 MiB. Further people are counted without storing a hash.
	maxPackedWords = 32 << 20
)

// packedActors holds the accounts of one principal's actors between their debits, from cluster level 3 on.
type packedActors struct {
	accounts map[string]packedAccount // keyed by actor
	words    int
}

// packedAccount is an actor's account without maps: 50 people take 0.5 kB instead of 1.7 kB. It is immutable, so a
// snapshot copies no hashes. Each window has these words:
//
//	words  what
//	1      its length
//	1      the number of its last-shown times, which follow in ascending order:
//	  1    the time
//	  1    the number of people with that time, in the upper half; n, those with a hash, in the lower
//	  n    their hashes, in ascending order
type packedAccount struct {
	words Persons
	ends  int64 // the time from which none of the account's people counts against a budget
}

func (a *account) pack() (p packedAccount) {
	for _, w := range a.windows {
		maps.DeleteFunc(w.counts, func(_ int64, people int) bool { return people == 0 })
		p.words = append(p.words, uint64(w.length), uint64(len(w.counts)))
		hashes := byTime(w.last)
		for _, until := range slices.Sorted(maps.Keys(w.counts)) {
			p.words = append(append(p.words, uint64(until), uint64(w.counts[until])<<32|uint64(len(hashes[until]))), hashes[until]...)
			p.ends = max(p.ends, until+w.length)
		}
	}
	p.words = slices.Clone(p.words) // without spare capacity
	return p
}

// unpack returns the account at the time now. It skips malformed words.
func unpack(words Persons, now int64) *account {
	a := new(account)
	for len(words) >= 2 && int64(words[0]) >= windowSteps {
		w, times := newWindow(int64(words[0])), words[1]
		for words = words[2:]; times > 0 && len(words) >= 2; times-- {
			until, end := int64(words[0]), min(2+int(uint32(words[1])), len(words))
			for _, person := range words[2:end] {
				w.last[person] = until
			}
			w.counts[until], words = int(words[1]>>32), words[end:]
		}
		w.expire(now)
		a.windows = append(a.windows, w)
	}
	return a
}

func (t *packedActors) remove(actor string) {
	t.words -= len(t.accounts[actor].words)
	delete(t.accounts, actor)
}

// expire drops the accounts whose people have all left their windows, and returns how many accounts remain.
func (t *packedActors) expire(now int64) int {
	for actor, p := range t.accounts {
		if p.ends <= now {
			t.remove(actor)
		}
	}
	return len(t.accounts)
}

// writePacked writes the packed accounts, ordered by principal and actor. Each has one byte with the length of the
// actor's hash, four with the number of words, eight with its end, the hash, and the words. Numbers are big-endian.
func (i *spendingImage) writePacked(w io.Writer) (written int64, _ error) {
	var data []byte
	for _, principal := range slices.Sorted(maps.Keys(i.packed)) {
		for _, actor := range slices.Sorted(maps.Keys(i.packed[principal].accounts)) {
			p := i.packed[principal].accounts[actor]
			data = binary.BigEndian.AppendUint32(append(data[:0], byte(len(actor))), uint32(len(p.words)))
			data = p.words.appendBinary(append(binary.BigEndian.AppendUint64(data, uint64(p.ends)), actor...))
			if _, err := w.Write(data); err != nil {
				return written, err
			}
			written += int64(len(data))
		}
	}
	return written, nil
}

// readPacked reads the output of writePacked. It unpacks nothing, because that takes ten times as long.
func (i *spendingImage) readPacked(r io.Reader) error {
	i.packed = map[string]*packedActors{}
	for _, principal := range slices.Sorted(maps.Keys(i.Packed)) {
		t, last, head := &packedActors{accounts: map[string]packedAccount{}}, "", make([]byte, 13)
		for range i.Packed[principal] {
			if _, err := io.ReadFull(r, head); err != nil || binary.BigEndian.Uint32(head[1:]) > maxHashes {
				return cloakroom.ErrMalformed
			}
			data := make([]byte, int(head[0])+8*int(binary.BigEndian.Uint32(head[1:])))
			_, err := io.ReadFull(r, data)
			actor, words := string(data[:head[0]]), personsOf(data[head[0]:])
			if err != nil || actor <= last || len(words) < 2 || int64(words[0]) < windowSteps {
				return cloakroom.ErrMalformed
			}
			t.accounts[actor], t.words, last = packedAccount{words, int64(binary.BigEndian.Uint64(head[5:]))}, t.words+len(words), actor
		}
		i.packed[principal] = t
	}
	return nil
}
