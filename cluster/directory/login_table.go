package directory

import (
	"encoding/binary"
	"iter"
	"slices"
	"sync"
)

// loginTable holds the links of logins. It has two hash tables of positions, because Go's maps took 232 bytes for
// each link, which is more than its person takes. It is safe for concurrent use.
type loginTable struct {
	mu       sync.RWMutex
	rows     []Login // in no order
	byKey    loginIndex
	byPerson loginIndex
}

func keyOf(l *Login) ID    { return l.Key }
func personOf(l *Login) ID { return l.Person }

func (t *loginTable) get(key ID) (Login, bool) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.withKey(key)
}

// withKey is get for a caller that holds t.mu.
func (t *loginTable) withKey(key ID) (Login, bool) {
	for at := range t.byKey.candidates(key) {
		if t.rows[at].Key == key {
			return t.rows[at], true
		}
	}
	return Login{}, false
}

// of returns the links of a person.
func (t *loginTable) of(person ID) (links []Login) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	for at := range t.byPerson.candidates(person) {
		if t.rows[at].Person == person {
			links = append(links, t.rows[at])
		}
	}
	return links
}

// put adds a link in place of those that it replaces.
func (t *loginTable) put(link Login) {
	t.mu.Lock()
	defer t.mu.Unlock()
	link.Shard = 0
	if old, found := t.withKey(link.Key); found {
		t.remove(old.Person, func(l Login) bool { return l.Key == link.Key })
	}
	t.remove(link.Person, func(l Login) bool { return l.Issuer == link.Issuer && l.Domain == link.Domain })
	t.rows = append(t.rows, link)
	if 2*len(t.rows) > len(t.byKey) {
		t.reindex()
		return
	}
	t.byKey.add(link.Key, len(t.rows)-1)
	t.byPerson.add(link.Person, len(t.rows)-1)
}

// reindex builds both indexes anew, at twice their size. The caller holds t.mu.
func (t *loginTable) reindex() {
	size := max(64, 2*len(t.byKey))
	t.byKey = make(loginIndex, size)
	t.byPerson = make(loginIndex, size)
	for at, l := range t.rows {
		t.byKey.add(l.Key, at)
		t.byPerson.add(l.Person, at)
	}
}

// forget removes all links of the person who has the pseudonym with that record token, in any domain.
func (t *loginTable) forget(pseudonym ID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	person := pseudonym
	if secondary, found := t.withKey(pseudonym); found {
		person = secondary.Person
	}
	t.remove(person, func(Login) bool { return true })
}

// remove deletes some links of a person. The caller holds t.mu.
func (t *loginTable) remove(person ID, unwanted func(Login) bool) {
	var positions []int
	for at := range t.byPerson.candidates(person) {
		if t.rows[at].Person == person && unwanted(t.rows[at]) {
			positions = append(positions, at)
		}
	}
	slices.Sort(positions)
	for _, at := range slices.Backward(positions) { // the last row takes the place of each, so it must not be among them
		last := len(t.rows) - 1
		t.byKey.remove(t.rows, at, keyOf)
		t.byPerson.remove(t.rows, at, personOf)
		if at != last {
			t.byKey[t.byKey.bucketOf(t.rows[last].Key, last)] = uint32(at) + 1
			t.byPerson[t.byPerson.bucketOf(t.rows[last].Person, last)] = uint32(at) + 1
			t.rows[at] = t.rows[last]
		}
		t.rows[last] = Login{}
		t.rows = t.rows[:last]
	}
}

// all returns a copy of the links, in no order.
func (t *loginTable) all() []Login {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return slices.Clone(t.rows)
}

// replace replaces the contents of t with those of other. The caller must not use other afterwards.
func (t *loginTable) replace(other *loginTable) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.rows = other.rows
	t.byKey = other.byKey
	t.byPerson = other.byPerson
}

// loginIndex is a hash table with linear probing. Each bucket has 1 + the position of a row, or 0. Its length is a power
// of two, and at least half of it is empty. Several rows may have the same ID.
type loginIndex []uint32

// home returns the first bucket for an ID. IDs are the outputs of keyed functions, so they need no hashing.
func (x loginIndex) home(id ID) int { return int(binary.LittleEndian.Uint32(id[:])) & (len(x) - 1) }

func (x loginIndex) next(bucket int) int { return (bucket + 1) & (len(x) - 1) }

// candidates yields the positions of the rows that may have that ID.
func (x loginIndex) candidates(id ID) iter.Seq[int] {
	return func(yield func(int) bool) {
		if len(x) == 0 {
			return
		}
		for b := x.home(id); x[b] != 0; b = x.next(b) {
			if !yield(int(x[b] - 1)) {
				return
			}
		}
	}
}

func (x loginIndex) add(id ID, position int) {
	b := x.home(id)
	for x[b] != 0 {
		b = x.next(b)
	}
	x[b] = uint32(position) + 1
}

// bucketOf returns the bucket of a row that the index has under that ID.
func (x loginIndex) bucketOf(id ID, position int) int {
	b := x.home(id)
	for x[b] != uint32(position)+1 {
		b = x.next(b)
	}
	return b
}

// remove takes a row out. It adds the rows behind it again, so that no search ends early at the gap.
func (x loginIndex) remove(rows []Login, position int, idOf func(*Login) ID) {
	gap := x.bucketOf(idOf(&rows[position]), position)
	x[gap] = 0
	for b := x.next(gap); x[b] != 0; b = x.next(b) {
		behind := int(x[b] - 1)
		x[b] = 0
		x.add(idOf(&rows[behind]), behind)
	}
}
