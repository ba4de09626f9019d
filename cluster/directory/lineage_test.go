package directory

import (
	"bytes"
	"testing"

	"cloakroom"
	"cloakroom/internal/test/golden"
)

// The snapshot of a directory that was recovered from a single copy has everything that format 2 adds.
func TestTheSnapshotOfLevelOne(t *testing.T) {
	l := newFeeder(t)
	l.want(Done, &Command{RaiseLevel: &RaiseLevel{Level: 1, Incarnations: l.Load().ActiveIncarnations()}})
	row := Erasure{Subject: cloakroom.RecordToken{1}, Generation: 1, Index: 9, At: 1000, Version: cloakroom.Version{7: 3}, Domain: 2}
	l.entered(Done, row)
	n := l.Load().Nodes[0]
	voter := func(id string) ReplicaInfo {
		return ReplicaInfo{ID: id, Address: "at-" + id, Node: n.Name, Incarnation: n.Incarnation, State: Voter}
	}
	if err := l.RecoverAlone(&Survivor{Node: n, Replica: voter("r-alone"), ID: ID{9}, At: 2000}); err != nil {
		t.Fatal(err)
	}
	l.want(Done, &Command{ReviveGroup: &ReviveGroup{Group: 1, Seen: l.Load().Epoch, Generation: 2, Replica: voter("r-new"),
		Seed: Seed{Copy: "r-old"}, Loss: &Loss{Had: 7, Kept: 5}}})
	l.entered(Conflict, row) // the new generation may have read the ledger already
	written := image(t, l.Machine)
	golden.Check(t, "testdata/snapshot-2.golden", written)
	restored := New()
	if err := restored.Restore(bytes.NewReader(written)); err != nil {
		t.Fatal(err)
	}
	if got, _ := restored.Erased(0, row.Subject); got.Version != row.Version || got.Domain != row.Domain || !bytes.Equal(image(t, restored), written) {
		t.Errorf("it comes back as another, with the row %+v", got)
	}
}
