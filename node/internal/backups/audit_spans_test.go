package backups

import (
	"fmt"
	"strings"
	"testing"

	"cloakroom/cluster/directory"
	"cloakroom/internal/backup"
	"cloakroom/node/internal/audittrail"
)

func TestEntriesMissingFromTheMiddleOrEndOfASavedLogAreReported(t *testing.T) {
	all := spans{}
	for _, seq := range []int{3, 4, 7} {
		all.add(backup.Piece{Node: "n1", Start: 5, File: fmt.Sprint(seq)}, fmt.Appendf(nil, `{"v":2,"seq":%d,"hash":"%064x"}`, seq, seq))
	}
	for head, want := range map[directory.AuditHead]string{
		{Node: "n1", Seq: 7, At: 6000}: "",
		{Node: "n1", Seq: 9, At: 1000}: "", // of an earlier node with that name
		{Node: "n1", Seq: 9, At: 6000}: ";n1 lacks its end, the entries 8 to 9",
		{Node: "n2", Seq: 2, At: 6000}: ";n2 lacks its end, the entries 1 to 2",
	} {
		list := audittrail.ListHeads([]directory.AuditHead{head}, directory.AuditState{})
		got := strings.ReplaceAll(strings.Join(all.holes(list), ";"), "the saved audit log of ", "")
		if got != "n1 lacks the entries 5 to 6"+want {
			t.Errorf("got %q, want the hole and %q", got, want)
		}
	}
	trimmed := directory.AuditChain{Node: "n1", Began: 1000, Seen: 6000, Kept: directory.AuditEntry{Seq: 7}}
	if got := all.holes(audittrail.ListHeads(nil, directory.AuditState{Chains: []directory.AuditChain{trimmed}})); got != nil {
		t.Errorf("before the first kept entry: got %q", got)
	}
}
