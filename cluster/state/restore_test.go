package state

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"testing"
	"testing/iotest"

	"cloakroom"
)

// fieldStream is the stream of a state with a field under each of the tokens.
func fieldStream(tokens []cloakroom.RecordToken) []byte {
	slices.SortFunc(tokens, func(a, b cloakroom.RecordToken) int { return bytes.Compare(a[:], b[:]) })
	var records []byte
	for i := range tokens {
		records = appendRecord(records, &tokens[i], []byte("sealed"), 0)
	}
	return seal(header{records: uint64(len(tokens))}, records)
}

// A restored index is as valid as one that grew, for any distribution of tokens, and supports inserts and deletes.
func TestRestoreMakesASoundIndex(t *testing.T) {
	r := seeded(t)
	for name, token := range map[string]func(i int) cloakroom.RecordToken{
		"random": func(int) cloakroom.RecordToken { return randomToken(r) },
		"in two places": func(i int) cloakroom.RecordToken {
			t := randomToken(r)
			t[0], t[1], t[2] = byte(i%2)<<7, 0, 0
			return t
		},
		"counted at the end": func(i int) (t cloakroom.RecordToken) {
			binary.BigEndian.PutUint64(t[8:], uint64(i))
			return t
		},
	} {
		for _, n := range []int{0, 1, 9_000, 60_000} {
			if testing.Short() && n > 10_000 {
				continue
			}
			tokens := make([]cloakroom.RecordToken, n)
			for i := range tokens {
				tokens[i] = token(i)
			}
			machine := newMachine(t)
			if err := machine.Restore(bytes.NewReader(fieldStream(tokens))); err != nil {
				t.Fatalf("%d tokens, %s: %v", n, name, err)
			}
			m := &indexModel{t: t, x: machine.index, at: map[cloakroom.RecordToken]int{}}
			for _, one := range tokens {
				m.at[one] = len(m.tokens)
				m.tokens = append(m.tokens, one)
			}
			m.check(r)
			if perEntry := float64(m.x.pages*pageBytes) / float64(n); n > 10_000 && perEntry > 12 {
				t.Errorf("%d tokens, %s: %.1f bytes of index an entry, want at most 12", n, name, perEntry)
			}
			for range 20_000 {
				m.insert(randomToken(r))
			}
			m.check(r)
		}
	}
}

// A restore that runs out of memory frees all that it allocated.
func TestRestoreWithoutRoomGivesAllBack(t *testing.T) {
	r := seeded(t)
	tokens := make([]cloakroom.RecordToken, 60_000)
	for i := range tokens {
		tokens[i] = randomToken(r)
	}
	m, err := New(Config{Slab: newSlab(t, 1<<20)})
	if err != nil {
		t.Fatal(err)
	}
	used := m.Stats().Slab.Used
	if err := m.Restore(bytes.NewReader(fieldStream(tokens))); !errors.Is(err, cloakroom.ErrMemoryFull) {
		t.Fatalf("Restore = %v, want that memory is full", err)
	}
	if got := m.Stats().Slab.Used; got != used {
		t.Errorf("%d bytes are in use, want %d", got, used)
	}
}

// Without the checksum, only the reader's last result tells whether the stream is the cluster's.
func TestASignedStreamCountsOnlyAfterItsEnd(t *testing.T) {
	m, err := New(Config{Slab: newSlab(t, 8<<20), SignedStreams: true})
	if err != nil {
		t.Fatal(err)
	}
	stream, forged, old := fieldStream([]cloakroom.RecordToken{{1}}), errors.New("wrong signature"), m.index
	if err := m.Restore(io.MultiReader(bytes.NewReader(stream), iotest.ErrReader(forged))); !errors.Is(err, forged) || m.index != old {
		t.Errorf("a forged stream: %v", err)
	}
	if err := m.Restore(bytes.NewReader(stream)); err != nil || m.index == old {
		t.Errorf("a signed stream: %v", err)
	}
}
