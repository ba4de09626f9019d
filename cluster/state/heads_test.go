package state

import (
	"bytes"
	"encoding/binary"
	"testing"

	"cloakroom"
	"cloakroom/cluster/command"
)

func sealedOn(sealing, day int) []byte {
	record := make([]byte, nameRecord)
	binary.BigEndian.PutUint32(record[3:], uint32(sealing))
	binary.BigEndian.PutUint16(record[9:], uint16(day))
	return record
}

func TestRecordPrefixesAreStillSharedAfterTenYearsOfWrites(t *testing.T) {
	h := &newMachine(t).heads
	for day := range 3650 {
		want := shortHead
		if day < longHeadLimit {
			want = 11
		}
		if _, rest := h.acquire(sealedOn(day/30, day)); nameRecord-len(rest) != want {
			t.Fatalf("day %d: %d bytes are shared, want %d", day, nameRecord-len(rest), want)
		}
	}
}

func TestRecordHeadersOfUpTo15BytesAreSharedWhole(t *testing.T) {
	h := &newMachine(t).heads
	for header, want := range map[int]int{9: 9, 11: 11, 13: 13, 15: 15, 17: shortHead, 21: shortHead} {
		for _, padded := range []int{16, 32, 192} {
			record := make([]byte, header+12+padded+16)
			if _, rest := h.acquire(record); len(record)-len(rest) != want {
				t.Errorf("header of %d bytes: %d are shared, want %d", header, len(record)-len(rest), want)
			}
		}
	}
}

// There are more distinct record heads than numbers for them, and each round replaces them all. A view must keep its own heads, and a
// restored machine numbers them differently.
func TestRecordsStayIntactWithMorePrefixesThanTheSharedTableHolds(t *testing.T) {
	f, r := newFixture(t), seeded(t)
	puts := make([]command.Command, 2000)
	tokens := make([]cloakroom.RecordToken, len(puts))
	for i := range puts {
		tokens[i] = randomToken(r)
		puts[i] = command.Command{Kind: command.Put, Subject: randomToken(r), Fields: []command.Field{{Token: tokens[i]}}}
	}
	for round := range 4 {
		before := streamOf(t, f.Machine)
		view, err := f.Snapshot()
		if err != nil {
			t.Fatal(err)
		}
		for i := range puts {
			puts[i].Fields[0].Record = sealedOn(400*round+r.IntN(400), r.IntN(2))[:1+r.IntN(nameRecord)]
		}
		f.all(puts...)
		var viewed bytes.Buffer
		if n, err := view.WriteTo(&viewed); err != nil || n != view.Size() || !bytes.Equal(viewed.Bytes(), before) {
			t.Fatalf("round %d: the view changed (%v)", round, err)
		}
		view.Release()
		for range 2 {
			var got command.Records
			f.Read(tokens, &got)
			for i := range puts {
				if !bytes.Equal(got.At(i), puts[i].Fields[0].Record) {
					t.Fatalf("round %d: record %d changed", round, i)
				}
			}
			if err := f.Restore(bytes.NewReader(streamOf(t, f.Machine))); err != nil {
				t.Fatal(err)
			}
		}
	}
	for i := range puts {
		puts[i].Fields[0].Record = nil
	}
	f.all(puts...)
	if len(f.heads.numbers) != 0 || f.heads.table != (heads{}).table {
		t.Errorf("%d heads outlive their records", len(f.heads.numbers))
	}
}
