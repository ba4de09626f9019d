package record

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	mathrand "math/rand/v2"
	"testing"
	"testing/iotest"
	"time"

	"cloakroom"
)

// A drawn pseudonym is in the slot, has the only form that the API accepts, and is new each time.
func TestDrawReturnsANewPseudonymInTheRequestedSlot(t *testing.T) {
	seed := uint64(time.Now().UnixNano())
	t.Logf("seed %d", seed)
	rnd := mathrand.New(mathrand.NewPCG(seed, 0))
	codec, _ := newTestCodec(t, false)
	seen := make(map[cloakroom.Pseudonym]bool)
	for range 2000 {
		slot := cloakroom.Slot(rnd.IntN(cloakroom.Slots))
		id, err := codec.Draw(slot, rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		if got := codec.Slot(id); got != slot {
			t.Fatalf("slot of the pseudonym: got %d, want %d", got, slot)
		}
		formed := id
		if formed.SetRandomForm(); formed != id || seen[id] {
			t.Fatalf("not a new version-4 UUID: %x", id)
		}
		seen[id] = true
	}
}

// Deriving an id from its slot must be equivalent to drawing random ids until one fits: each free bit is 0 as often as 1.
func TestDrawnPseudonymsAreUniform(t *testing.T) {
	codec, _ := newTestCodec(t, false)
	const n = 20_000
	var ones [128]int
	for range n {
		id, err := codec.Draw(77, rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		for bit := range ones {
			ones[bit] += int(id[bit/8] >> (7 - bit%8) & 1)
		}
	}
	for bit, got := range ones {
		if bit/4 == 12 || bit == 64 || bit == 65 { // version and variant
			continue
		}
		// Six standard deviations: once in a billion bits by chance.
		if low, high := n/2-424, n/2+424; got < low || got > high {
			t.Errorf("bit %d is set in %d of %d, want %d to %d", bit, got, n, low, high)
		}
	}
}

func TestDrawReportsRandomnessFailure(t *testing.T) {
	codec, _ := newTestCodec(t, false)
	if _, err := codec.Draw(1, iotest.ErrReader(io.ErrClosedPipe)); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("Draw = %v, want the reader's error", err)
	}
}

// Issuer and subject are length-prefixed, so moving bytes from one to the other changes the handle.
// Every domain has its own handle.
func TestHandlesDifferByIssuerSubjectAndDomain(t *testing.T) {
	codec, _ := newTestCodec(t, false)
	seen := make(map[cloakroom.RecordToken]string)
	add := func(what string, handle cloakroom.RecordToken) {
		if other, there := seen[handle]; there {
			t.Errorf("%s has the handle of %s", what, other)
		}
		seen[handle] = what
	}
	for _, c := range [][2]string{{"a", "bc"}, {"ab", "c"}, {"abc", ""}, {"bc", "a"}} {
		handle := codec.Handle([]byte(c[0]), []byte(c[1]))
		if again := codec.Handle([]byte(c[0]), []byte(c[1])); again != handle {
			t.Errorf("%q: another handle the second time", c)
		}
		add(c[0]+"|"+c[1], handle)
		for domain := range cloakroom.Domain(3) {
			add(c[0]+"|"+c[1]+" in a domain", codec.DomainHandle(handle, domain))
		}
	}
}

func TestSealedPseudonymOpensOnlyUnderItsToken(t *testing.T) {
	codec, _ := newTestCodec(t, false)
	tok := codec.Handle([]byte("issuer"), []byte("subject"))
	id, err := codec.Draw(codec.HandleSlot(tok), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	rec, err := codec.SealReference(nil, tok, Reference{ID: id, Domain: 3})
	if err != nil || len(rec) != SealedPseudonym {
		t.Fatalf("sealed to %d bytes, want %d: %v", len(rec), SealedPseudonym, err)
	}
	if got, domain, err := codec.OpenPseudonym(tok, rec); got != id || domain != 3 || err != nil {
		t.Errorf("OpenPseudonym = %x, %d, %v, want %x, 3", got, domain, err, id)
	}
	other := tok
	other[0]++
	value, err := codec.Seal(nil, tok, cloakroom.AliasField, 3, 0, false, bytes.Repeat([]byte{1}, 17))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name string
		tok  cloakroom.RecordToken
		rec  []byte
	}{
		{"another token", other, rec},
		{"cut", tok, rec[:len(rec)-1]},
		{"changed domain", tok, append(append(bytes.Clone(rec[:8]), rec[8]^1), rec[9:]...)},
		{"not 16 bytes", tok, value},
		{"nothing", tok, nil},
	} {
		if _, _, err := codec.OpenPseudonym(c.tok, c.rec); !errors.Is(err, ErrRecord) {
			t.Errorf("%s: OpenPseudonym = %v, want ErrRecord", c.name, err)
		}
	}
}
