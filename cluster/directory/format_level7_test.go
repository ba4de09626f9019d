package directory

import (
	"bytes"
	"reflect"
	"testing"

	"cloakroom/internal/test/golden"
)

// Level 7 adds members to the snapshot, but no new format. Release 0.9.0 wrote the golden file.
func TestASnapshotOfLevel7(t *testing.T) {
	const path = "testdata/snapshot-2-level-7.golden"
	head := headOf("n1", 1, 7)
	head.Chain = 3
	want := AuditState{
		Chains: []AuditChain{
			{ID: 2, Node: "n2", Copied: true, End: ChainDrained, Until: 500},
			{
				ID: 3, Node: "n1", Began: 1000, Seen: 7000, FromStart: true, End: ChainLost, Until: 8000,
				Kept:  AuditEntry{Seq: 4, At: 4000},
				Saved: AuditEntry{Seq: 6, Hash: Digest{1}, At: 6000},
			},
			{ID: 4, Node: "n1", End: ChainOpen},
		},
		Accepted:     acceptEntries().AcceptAuditLoss.Losses,
		DroppedUntil: 100,
		Restarts:     2,
		RestartedBy:  300,
	}
	l := foundedAt(t, 7)
	l.heads.Store(&[]AuditHead{head})
	l.audit.Store(&want)
	golden.Check(t, path, image(t, l.Machine))

	m := New()
	if err := m.Restore(bytes.NewReader(golden.Read(t, path))); err != nil {
		t.Fatal(err)
	}
	if got := m.AuditState(); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if got := m.AuditHeads(); len(got) != 1 || got[0] != head {
		t.Errorf("got the heads %+v, want %+v", got, head)
	}
}
