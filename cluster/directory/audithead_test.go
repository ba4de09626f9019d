package directory

import (
	"bytes"
	"fmt"
	"reflect"
	"testing"
)

func headOf(node string, start int, seq uint64) AuditHead {
	return AuditHead{Node: node, Incarnation: incarnation(node, start), Seq: seq, Hash: Digest{byte(seq), 1}, At: 1_800_000_000_000}
}

func putHead(h AuditHead) *Command { return &Command{PutAuditHead: &PutAuditHead{Head: h}} }

func TestOnlyTheLatestAuditHeadOfEachIncarnationIsKept(t *testing.T) {
	l := newFeeder(t)
	l.want(Done, &Command{PutNode: &PutNode{Node: node("n2", 1)}})
	before := l.Load()
	for _, step := range []struct {
		head AuditHead
		code Code
	}{
		{headOf("n1", 1, 5), Done},
		{headOf("n2", 1, 3), Done},
		{headOf("n1", 1, 9), Done},
		{headOf("n1", 1, 9), Already},
		{headOf("n1", 1, 4), Already}, // late
		{headOf("n1", 2, 10), Conflict},
		{headOf("nobody", 1, 1), Conflict},
		{headOf("n1", 1, 0), Invalid},
	} {
		if got := l.do(putHead(step.head)); got.Code != step.code || got.Epoch != before.Epoch {
			t.Errorf("%+v: got %+v, want code %d", step.head, got, step.code)
		}
	}
	if l.Load() != before {
		t.Error("a view was published")
	}
	want := []AuditHead{headOf("n1", 1, 9), headOf("n2", 1, 3)}
	if got := l.AuditHeads(); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}

	other := New()
	if err := other.Restore(bytes.NewReader(image(t, l.Machine))); err != nil {
		t.Fatal(err)
	}
	if got := other.AuditHeads(); !reflect.DeepEqual(got, want) {
		t.Errorf("after a restore: got %+v, want %+v", got, want)
	}
}

func TestTheOldestAuditHeadGoesFirst(t *testing.T) {
	l := newFeeder(t)
	full := make([]AuditHead, MaxAuditHeads)
	for i := range full {
		full[i] = headOf("n2", 1, uint64(i+1))
		full[i].Incarnation = fmt.Sprintf("%032x", i+1)
	}
	l.heads.Store(&full)
	l.do(putHead(headOf("n1", 1, 7)))
	got := l.AuditHeads()
	if len(got) != MaxAuditHeads || got[0] != full[1] || got[len(got)-1] != headOf("n1", 1, 7) {
		t.Errorf("%d heads, from %+v to %+v", len(got), got[0], got[len(got)-1])
	}
}
