package wal

import (
	"bytes"
	"encoding/hex"
	"path"
	"path/filepath"
	"testing"

	"cloakroom/internal/test/golden"
)

// golden compares got with the file, or writes it with -update.
func compareGolden(t *testing.T, name string, got []byte) {
	t.Helper()
	file := filepath.Join("testdata", name+".golden")
	text := []byte(hex.Dump(bytes.TrimRight(got, "\x00")))
	golden.Check(t, file, text)
}

// The files of format 1 have not changed.
func TestFilesOfFormat1MatchTheGoldenFiles(t *testing.T) { compareFiles(t, "") }

// Format 2 is the signed log of level 1.
func TestSignedFilesOfFormat2MatchTheGoldenFiles(t *testing.T) {
	signed(t, func(t *testing.T) { compareFiles(t, "signed-") })
}

// compareFiles writes a small log and compares its files with the golden ones of that prefix.
func compareFiles(t *testing.T, prefix string) {
	fsys := newFS(t)
	s := made(t, fsys)
	s.mark.halt() // the test writes the mark once, below, instead of in the background
	must(t, s.SetUint64([]byte(keyTerm), 2))
	must(t, s.SetUint64([]byte(keyVoteTerm), 2))
	must(t, s.Set([]byte(keyCandidate), []byte("addr-2")))
	must(t, s.StoreLogs(entries(1, 2, 1)))
	must(t, s.StoreLogs(entries(3, 3, 2)))
	must(t, s.mark.flush())
	must(t, snap(t, s, 2, 1))
	must(t, s.Close())
	fuzzed := map[string]string{labelName: "FuzzLabel", termName: "FuzzSlot", markName: "FuzzSlot", ".seg": "FuzzSegment", ".snap": "FuzzSnapshotMeta"}
	for _, name := range fsys.Files() {
		data := fsys.Peek(name)
		base := path.Base(name)
		target := fuzzed[base]
		if target == "" {
			target = fuzzed[path.Ext(base)]
		}
		if target == "FuzzSlot" { // a slot has two copies, and the first is enough
			data = data[:slotBytes]
		}
		compareGolden(t, prefix+base, data)
		golden.Seed(t, target, prefix+base, bytes.TrimRight(data, "\x00"))
	}
}

func FuzzLabel(f *testing.F) {
	f.Add(encodeLabel(label{Format: format, Identity: self, Boot: 3}, nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		l, err := decodeLabel(b, signAs(1))
		if err != nil {
			return
		}
		if got := encodeLabel(l, signAs(1)); !bytes.Equal(got, b) {
			t.Errorf("re-encoded %q, want %q", got, b)
		}
	})
}

func FuzzSlot(f *testing.F) {
	f.Add(encodeSlot(7, []byte("value"), nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		slot := make([]byte, slotBytes)
		copy(slot, b)
		serial, value, err := decodeSlot(slot, nil)
		if err != nil {
			return
		}
		if got := encodeSlot(serial, value, nil); !bytes.Equal(got, slot) {
			t.Errorf("re-encoded %x, want %x", got, slot)
		}
	})
}

// A segment is a header and records; both read as they are written.
func FuzzSegment(f *testing.F) {
	g := &segment{number: 1, base: 5, keep: true}
	f.Add(g.appendRecord(g.header(self), entry(5, 2), 5))
	f.Fuzz(func(t *testing.T, b []byte) {
		g, err := decodeSegment(b, self, rigSigner)
		if err != nil {
			g = &segment{number: 1, base: 1}
			if len(b) < segmentHeader {
				return
			}
		} else if got := g.header(self); !bytes.Equal(got, b[:segmentHeader]) {
			t.Errorf("header re-encoded %x, want %x", got, b[:segmentHeader])
		}
		records, used := scan(b, g)
		got := b[:segmentHeader:segmentHeader]
		for _, r := range records {
			got = g.appendRecord(got, &r.Log, r.first)
		}
		if !bytes.Equal(got, b[:used]) {
			t.Errorf("records re-encoded %x, want %x", got[segmentHeader:], b[segmentHeader:used])
		}
		hasLaterWrite(b, g, used, g.base-1+uint64(len(records)))
	})
}

func FuzzSnapshotMeta(f *testing.F) {
	f.Fuzz(func(t *testing.T, b []byte) {
		meta, length, _, err := decodeMeta(bytes.NewReader(b), self, rigSigner)
		if err != nil {
			return
		}
		if length > int64(len(b)) {
			t.Errorf("%d bytes of %d", length, len(b))
		}
		encodeMeta(meta, self, nil) // whatever was read can be written
	})
}
