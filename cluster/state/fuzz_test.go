package state

import (
	"bytes"
	"encoding/binary"
	"slices"
	"testing"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/command/commandtest"
)

// Replicas stay identical for any log content. One that applied everything and one that was restored midway give the same results and
// the same snapshot, and each link has exactly one record.
func FuzzApply(f *testing.F) {
	linked, b := cloakroom.RecordToken{0xc0}, bind(two, handle(cloakroom.RecordToken{0x43}, "x"), secondary(secondaryB, 3, "y"))
	for _, commands := range [][]command.Command{
		{b, put(one), {Kind: command.Erase, Subject: ada}},
		{{Kind: command.Time, Value: 1 << 41}, {Kind: command.Expire, Subject: ada, Expiry: 1_900_000_000}},
		{{Kind: command.Erase, Subject: secondaryA}, bind(two, handle(handleH, "x"))},
		{{Kind: command.Erase, Subject: linked}, bind(two, handle(handleH, "x"))},
	} {
		for i := range commands {
			commands[i].SchemaEpoch = 4 // that of the sample
		}
		f.Add(commandtest.AppendBatch(nil, commands))
	}
	start := sampleStream(f)
	slab := newSlab(f, 64<<20)
	f.Fuzz(func(t *testing.T, batch []byte) {
		var machines [2]*Machine
		for i := range machines {
			m, err := New(Config{Slab: slab})
			if err != nil {
				t.Fatal(err)
			}
			defer func() { m.drop(m.index) }()
			if err := m.Restore(bytes.NewReader(start)); err != nil {
				t.Fatal(err)
			}
			machines[i] = m
		}
		first, _ := machines[0].Apply(100, batch, nil)
		middle := streamOf(t, machines[0])
		if err := machines[1].Restore(bytes.NewReader(middle)); err != nil {
			t.Fatal(err)
		}
		checkLinks(t, middle)
		var results [2][]command.Result
		for i, m := range machines {
			results[i], _ = m.Apply(101, batch, nil)
		}
		if !slices.Equal(results[0], results[1]) || len(results[0]) != len(first) {
			t.Errorf("answers %v, of the restored one %v", results[0], results[1])
		}
		if end := streamOf(t, machines[0]); !bytes.Equal(end, streamOf(t, machines[1])) {
			t.Error("the restored machine went another way")
		} else {
			checkLinks(t, end)
		}
	})
}

// checkLinks checks that each link in a snapshot has a record of its kind, and that each such record has exactly one link.
func checkLinks(t *testing.T, stream []byte) {
	t.Helper()
	listed, kept := map[cloakroom.RecordToken]command.LinkKind{}, map[cloakroom.RecordToken]command.LinkKind{}
	superseded := int(binary.BigEndian.Uint32(stream[headerBytes-4:]))
	for rest := stream[headerBytes : len(stream)-32-superseded*supersededBytes]; len(rest) > 0; {
		token, n, flags, ok := decodeRecordHead((*[recordHead]byte)(rest))
		if !ok {
			t.Fatal("stream does not decode")
		}
		record := rest[recordHead : recordHead+n]
		rest = rest[recordHead+n:]
		if flags&subject == 0 || command.IsForward(record) {
			continue
		}
		if command.IsHandle(record) {
			kept[token] = command.Handle
			continue
		}
		s := decodeSubject(record)
		if s.Secondary {
			kept[token] = command.Secondary
		}
		for i := range s.Links.Len() {
			kind, link := s.Links.At(i)
			if _, twice := listed[link]; twice {
				t.Error("two subjects list one link")
			}
			listed[link] = kind
		}
	}
	if len(listed) != len(kept) {
		t.Errorf("%d links of %d records", len(listed), len(kept))
	}
	for token, kind := range listed {
		if kept[token] != kind {
			t.Errorf("a link of kind %d leads to a record of kind %d", kind, kept[token])
		}
	}
}
