package directory

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"io"
	"maps"
	"slices"

	"cloakroom"
)

// spendingImage is the form of [Spending] in a snapshot.
type spendingImage struct {
	Clock    budgetClock             `json:"clock"`
	Accounts map[string]accountImage `json:"accounts,omitempty"`
	Packed   map[string]uint         `json:"packed_actors,omitempty"` // the number of each principal's packed accounts

	hashCount int // number of person hashes in all windows
	packed    map[string]*packedActors
}

type accountImage struct {
	Windows []windowImage        `json:"windows"`
	Slices  map[string]slice     `json:"slices,omitempty"`
	Counts  map[string]nodeCount `json:"counts,omitempty"`
}

type windowImage struct {
	Length int64             `json:"length_ms"`
	Counts map[int64]int     `json:"counts,omitempty"`
	People map[int64]Persons `json:"people,omitempty"` // sorted, keyed by their last-shown time; up to format 2

	hashes map[int64]Persons // replaces People in format 3
	last   map[uint64]int64  // same as window.last; set before sortHashes and after readHashes
}

// image returns a copy of the state, which is zero before the first debit.
func (s *Spending) image() spendingImage {
	s.mu.RLock()
	defer s.mu.RUnlock()
	image := spendingImage{Clock: s.clock, hashCount: s.storedHashes}
	if len(s.packed) > 0 {
		image.Packed, image.packed = map[string]uint{}, map[string]*packedActors{}
	}
	for principal, t := range s.packed {
		image.Packed[principal], image.packed[principal] = uint(len(t.accounts)), &packedActors{accounts: maps.Clone(t.accounts)}
	}
	if len(s.accounts) > 0 {
		image.Accounts = make(map[string]accountImage, len(s.accounts))
	}
	for name, a := range s.accounts {
		copied := accountImage{Slices: maps.Clone(a.slices), Counts: maps.Clone(a.counts)}
		for _, w := range a.windows {
			copied.Windows = append(copied.Windows, windowImage{Length: w.length, Counts: maps.Clone(w.counts), last: maps.Clone(w.last)})
		}
		image.Accounts[name] = copied
	}
	return image
}

// windows returns the windows of all accounts, ordered by account name.
func (i *spendingImage) windows() (all []*windowImage) {
	for _, name := range slices.Sorted(maps.Keys(i.Accounts)) {
		for at := range i.Accounts[name].Windows {
			all = append(all, &i.Accounts[name].Windows[at])
		}
	}
	return all
}

// sortHashes groups each window's person hashes by last-shown time and sorts them. It stores the
// result for appendHashes if inBinary is set, and otherwise for the JSON object.
func (i *spendingImage) sortHashes(inBinary bool, yield func()) {
	for _, w := range i.windows() {
		hashes := byTimeInSteps(w.last, yield)
		w.last = nil
		if inBinary {
			w.hashes = hashes
		} else {
			w.People = hashes
		}
	}
}

func byTime(last map[uint64]int64) map[int64]Persons {
	hashes := map[int64]Persons{}
	for person, until := range last {
		hashes[until] = append(hashes[until], person)
	}
	for _, people := range hashes {
		slices.Sort(people)
	}
	return hashes
}

// byTimeInSteps is byTime that often calls yield. For that it divides many hashes by their first byte, and sorts each part alone.
func byTimeInSteps(last map[uint64]int64, yield func()) map[int64]Persons {
	const yieldEvery = 2048
	if len(last) <= yieldEvery {
		yield()
		return byTime(last)
	}
	type shown struct {
		person uint64
		until  int64
	}
	var parts [256][]shown
	for i := range parts {
		parts[i] = make([]shown, 0, len(last)/len(parts)*9/8)
	}
	count := 0
	for person, until := range last {
		first := person >> 56
		parts[first] = append(parts[first], shown{person, until})
		count++
		if count%yieldEvery == 0 {
			yield()
		}
	}
	hashes := map[int64]Persons{}
	for _, part := range parts {
		slices.SortFunc(part, func(a, b shown) int { return cmp.Compare(a.person, b.person) })
		for _, s := range part {
			hashes[s.until] = append(hashes[s.until], s.person)
		}
		yield()
	}
	return hashes
}

// appendHashes appends the person hashes of all windows. Numbers are big-endian. For each window,
// and each time in its Counts in ascending order, it writes:
//
//	bytes  what
//	4      n, the number of people with this last-shown time
//	8 n    their hashes, in ascending order
func (i *spendingImage) appendHashes(dst []byte) []byte {
	for _, w := range i.windows() {
		for _, until := range slices.Sorted(maps.Keys(w.Counts)) {
			dst = w.hashes[until].appendBinary(binary.BigEndian.AppendUint32(dst, uint32(len(w.hashes[until]))))
		}
	}
	return dst
}

// readHashes reads the output of appendHashes, and rejects any other encoding.
func (i *spendingImage) readHashes(r *bufio.Reader) error {
	for _, w := range i.windows() {
		w.last = map[uint64]int64{}
		for _, until := range slices.Sorted(maps.Keys(w.Counts)) {
			var n uint32
			if err := binary.Read(r, binary.BigEndian, &n); err != nil || n > maxHashes || w.People != nil {
				return cloakroom.ErrMalformed
			}
			data := make([]byte, 8*n)
			if _, err := io.ReadFull(r, data); err != nil {
				return cloakroom.ErrMalformed
			}
			people, before := personsOf(data), len(w.last)
			for _, person := range people {
				w.last[person] = until
			}
			if len(w.last) != before+len(people) || !slices.IsSorted(people) {
				return cloakroom.ErrMalformed
			}
		}
		i.hashCount += len(w.last)
	}
	return nil
}

// valid reports whether a decoded image has the invariants that applying a debit relies on.
func (i *spendingImage) valid() bool {
	for _, a := range i.Accounts {
		if len(a.Windows) == 0 || slices.ContainsFunc(a.Windows, func(w windowImage) bool { return w.Length < windowSteps }) {
			return false
		}
		for _, n := range a.Counts {
			if !countsValid(n.Counts) {
				return false
			}
		}
	}
	return true
}

func (s *Spending) restore(image *spendingImage) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.clock, s.accounts, s.storedHashes, s.packed = image.Clock, make(map[string]*account), 0, maps.Collect(maps.All(image.packed))
	for name, from := range image.Accounts {
		a := &account{slices: maps.Collect(maps.All(from.Slices)), counts: maps.Collect(maps.All(from.Counts))}
		for i := range from.Windows {
			a.windows = append(a.windows, from.Windows[i].window())
			s.storedHashes += len(a.windows[i].last)
		}
		s.accounts[name] = a
	}
	s.countActors()
}

func (i *windowImage) window() *window {
	w := newWindow(i.Length)
	maps.Copy(w.counts, i.Counts)
	if i.last != nil {
		w.last = i.last
	}
	for until, people := range i.People {
		for _, person := range people {
			w.last[person] = until
		}
	}
	w.peak = len(w.last)
	return w
}
