package record

import (
	"math/rand/v2"
	"slices"
	"testing"

	"cloakroom"
)

// benchRecords seals n names and returns what a resolve of them handles.
func benchRecords(b testing.TB, codec *Codec, n int) (ids []cloakroom.Pseudonym, toks []cloakroom.RecordToken, recs [][]byte) {
	b.Helper()
	ids = make([]cloakroom.Pseudonym, n)
	toks = make([]cloakroom.RecordToken, n)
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
		if recs[i], err = codec.SealAs(nil, cloakroom.RecordToken{}, 2, Header{Written: 2 * day0}, value); err != nil {
			t.Fatal(err)
		}
	}
	random.Shuffle(n, func(i, j int) { recs[i], recs[j] = recs[j], recs[i] })
	for i := range recs {
		recs[i] = slices.Clone(recs[i]) // in order in memory, as in a page
	}
	return codec, recs
}
