package record

import (
	"math/rand/v2"
	"slices"
	"testing"

	"cloakroom"
	"cloakroom/securemem"
)

// benchRecords seals n names and returns what a resolve of them handles.
func benchRecords(b testing.TB, codec *Codec, n int) (ids []cloakroom.Pseudonym, toks []cloakroom.Token, recs [][]byte) {
	b.Helper()
	ids = make([]cloakroom.Pseudonym, n)
	toks = make([]cloakroom.Token, n)
	for i := range ids {
		ids[i] = cloakroom.Pseudonym{byte(i), byte(i >> 8), 0xff}
		ids[i].SetRandomForm()
	}
	if err := codec.Tokens(2, ids, toks); err != nil {
		b.Fatal(err)
	}
	for i := range ids {
		rec, err := codec.Seal(nil, toks[i], 2, 0, 0, false, []byte("Ada Augusta King-Lovelace"))
		if err != nil {
			b.Fatal(err)
		}
		recs = append(recs, rec)
	}
	return ids, toks, recs
}

func BenchmarkTokens100(b *testing.B) {
	codec, _ := newTestCodec(b, false)
	ids, toks, _ := benchRecords(b, codec, 100)
	b.ReportAllocs()
	securemem.Do(func() {
		for b.Loop() {
			_ = codec.Tokens(2, ids, toks)
		}
	})
}

func BenchmarkOpen100(b *testing.B) {
	codec, _ := newTestCodec(b, false)
	_, toks, recs := benchRecords(b, codec, 100)
	dst := make([]byte, 0, 1024)
	b.ReportAllocs()
	for b.Loop() {
		securemem.Do(func() {
			o := codec.Opener(2)
			for i := range recs {
				if _, err := o.Value(dst, &toks[i], recs[i]); err != nil {
					b.Fatal(err)
				}
			}
			o.Close()
		})
	}
}

func BenchmarkOpenSingle(b *testing.B) {
	codec, _ := newTestCodec(b, false)
	_, toks, recs := benchRecords(b, codec, 1)
	dst := make([]byte, 0, 1024)
	b.ReportAllocs()
	for b.Loop() {
		if _, _, err := codec.Open(dst, toks[0], 2, recs[0]); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkSeal(b *testing.B) {
	codec, _ := newTestCodec(b, false)
	dst := make([]byte, 0, 1024)
	value := []byte("Ada Augusta King-Lovelace")
	b.ReportAllocs()
	for b.Loop() {
		if _, err := codec.Seal(dst, cloakroom.Token{1}, 2, 0, 0, false, value); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkSealBatch4K(b *testing.B) {
	codec, _ := newTestCodec(b, false)
	dst, batch := make([]byte, 0, 8192), make([]byte, 4096)
	b.ReportAllocs()
	for b.Loop() {
		if _, err := codec.SealBatch(dst, 1, 1, batch); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkCheck(b *testing.B) {
	for _, c := range []struct {
		t     Type
		value string
	}{
		{Text, "Ada Augusta King-Lovelace"},
		{Email, "ada.lovelace@example.org"},
		{Phone, "+14155550123"},
		{Date, "1815-12-10"},
		{JSON, `{"street":"12 St James's Square","city":"London","zip":"SW1Y 4JH","lines":["a","b"]}`},
	} {
		b.Run(c.t.String(), func(b *testing.B) {
			value := []byte(c.value)
			b.ReportAllocs()
			for b.Loop() {
				if err := Check(c.t, value, 0); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

func BenchmarkSlots100(b *testing.B) {
	codec, _ := newTestCodec(b, false)
	ids, _, _ := benchRecords(b, codec, 100)
	slots := make([]cloakroom.Slot, len(ids))
	for b.Loop() {
		codec.Slots(ids, slots)
	}
}

// mixedRecords seals n values of 10 to 25 bytes under so many keys, and shuffles them.
func mixedRecords(t testing.TB, n, keys int) (*Codec, [][]byte) {
	t.Helper()
	codec, ring := newTestCodec(t, false)
	random := rand.New(rand.NewPCG(1, 2))
	recs := make([][]byte, n)
	for i := range recs {
		var err error
		if i%(n/keys) == 0 {
			if _, _, _, err = ring.Sealing(1<<31 - n/keys); err != nil { // more than the current key has left, which forces a new key
				t.Fatal(err)
			}
		}
		value := []byte("Ada Augusta King-Lovelace")[:10+random.IntN(16)]
		if recs[i], err = codec.SealAs(nil, cloakroom.Token{}, 2, Header{Written: 2 * day0}, value); err != nil {
			t.Fatal(err)
		}
	}
	random.Shuffle(n, func(i, j int) { recs[i], recs[j] = recs[j], recs[i] })
	for i := range recs {
		recs[i] = slices.Clone(recs[i]) // in order in memory, as in a page
	}
	return codec, recs
}

// BenchmarkMixedPage reads headers and opens values as a page of 100 does. There are too
// many pages for the processor to learn their branches.
func BenchmarkMixedPage(b *testing.B) {
	codec, recs := mixedRecords(b, 30_000, 6)
	dst, at := make([]byte, 0, 1024), 0
	var h Header
	securemem.Do(func() {
		for b.Loop() {
			o := codec.Opener(2)
			for _, rec := range recs[at : at+100] {
				_ = h.Parse(rec)
			}
			for _, rec := range recs[at : at+100] {
				if _, err := o.Value(dst, &cloakroom.Token{}, rec); err != nil {
					b.Fatal(err)
				}
			}
			o.Close()
			at = (at + 100) % len(recs)
		}
	})
}

// BenchmarkSeal100 seals as a batch of deposits does: in one Do.
func BenchmarkSeal100(b *testing.B) {
	codec, _ := newTestCodec(b, false)
	dst, value := make([]byte, 0, 1024), []byte("Ada Augusta King-Lovelace")
	b.ReportAllocs()
	for b.Loop() {
		securemem.Do(func() {
			for range 100 {
				if _, err := codec.Seal(dst, cloakroom.Token{1}, 2, 0, 0, false, value); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
