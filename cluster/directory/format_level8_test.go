package directory

import (
	"bytes"
	"fmt"
	"testing"

	"cloakroom"
	"cloakroom/internal/test/golden"
)

// Level 8 adds members to the snapshot, but no new format. Release 0.10.0 wrote the golden file.
func TestASnapshotOfLevel8(t *testing.T) {
	const path = "testdata/snapshot-2-level-8.golden"
	const nodes = 17
	l := withReader(t)
	l.want(Done, l.add(DirectoryGroup, preparing("n2", "n2", 1)))
	for i := 3; i <= nodes; i++ {
		name := fmt.Sprint("n", i)
		l.want(Done, &Command{PutNode: &PutNode{Node: node(name, 1), Level: 8}})
		l.want(Done, l.add(DirectoryGroup, preparing(name, name, 1)))
	}
	l.want(Done, &Command{NoteExpiry: &NoteExpiry{Slots: []cloakroom.Slot{7}}})
	golden.Check(t, path, image(t, l.Machine))

	m := New()
	if err := m.Restore(bytes.NewReader(golden.Read(t, path))); err != nil {
		t.Fatal(err)
	}
	v := m.Load()
	if got := len(v.Directory.Replicas); got != nodes {
		t.Errorf("the directory has %d replicas, want %d", got, nodes)
	}
	if !v.Settings.ReadReplicas || !v.IsReadReplica(1, "r-reader") {
		t.Errorf("the read replica is missing: %+v", v.Shards[0])
	}
	if !v.MayHaveExpired(7) || v.MayHaveExpired(8) {
		t.Error("want slot 7 as expired, and not slot 8")
	}
}
