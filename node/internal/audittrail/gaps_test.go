package audittrail

import (
	"testing"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/node/audit"
)

// An idle node reports no heads, and may serve a read just before it dies. A query for that hour used to be complete.
func TestALostLogIsAGapUntilItsNodeHasStoppedServing(t *testing.T) {
	hour := func(n int) time.Time { return time.Date(2026, 1, 1, n, 0, 0, 0, time.UTC) }
	anchors := []audit.Anchor{{Node: "n1", Head: audit.Head{Seq: 9}, At: hour(3)}}
	state := directory.AuditState{Chains: []directory.AuditChain{{
		Node:      "n1",
		End:       directory.ChainLost,
		FromStart: true,
		Began:     hour(2).UnixMilli(),
		Seen:      hour(3).UnixMilli(),
		Until:     hour(6).UnixMilli(),
	}}}
	for from, want := range map[int]bool{1: true, 2: false, 3: false, 5: false, 6: true} {
		query := audit.Query{Span: audit.Span{From: hour(from), To: hour(from + 1)}}
		c := newCoverage(&request{Query: query, Anchors: anchors})
		c.close(&directory.View{}, state)
		if c.Complete != want {
			t.Errorf("hour %d: got the gaps %v, want complete = %t", from, c.Gaps, want)
		}
	}
}
