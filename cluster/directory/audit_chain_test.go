package directory

import (
	"bytes"
	"reflect"
	"testing"
)

func putTrimmedHead() *Command {
	cmd := putHead(headOf("n1", 1, 7))
	cmd.PutAuditHead.Oldest = AuditEntry{Seq: 1, At: 1000}
	cmd.PutAuditHead.Kept = AuditEntry{Seq: 4, At: 4000}
	return cmd
}

func noteSaved(seq uint64) *Command {
	return &Command{NoteAuditSaved: &NoteAuditSaved{Node: "n1", Last: AuditEntry{Seq: seq, Hash: Digest{1}, At: 6000}}}
}

func acceptEntries() *Command {
	loss := AuditLoss{Node: "n1", First: 7, Last: 7, Hash: Digest{2}, By: "auditor", At: 9000}
	return &Command{AcceptAuditLoss: &AcceptAuditLoss{Losses: []AuditLoss{loss}}}
}

func foundedAt(t *testing.T, level uint32) *feeder {
	l := &feeder{Machine: New(), t: t}
	first := initCommand(1)
	first.Init.Settings.Level = level
	l.want(Done, first)
	return l
}

func TestAuditChainsAreRefusedAtLevel6(t *testing.T) {
	l := foundedAt(t, 6)
	for _, cmd := range []*Command{putTrimmedHead(), noteSaved(6), acceptEntries()} {
		l.want(Invalid, cmd)
	}
	l.loseChains("", 1)
	if got := l.AuditState(); !reflect.DeepEqual(got, AuditState{}) {
		t.Errorf("got %+v", got)
	}
}

func TestASnapshotKeepsTheOutlineOfALostAuditLog(t *testing.T) {
	l := foundedAt(t, 7)
	want := func(code Code, cmd *Command) {
		t.Helper()
		if got := l.do(cmd); got.Code != code || got.Epoch != 1 {
			t.Fatalf("got %+v, want code %d and no new view", got, code)
		}
	}
	want(Done, putTrimmedHead())
	want(NotFound, noteSaved(6)) // the chain is open
	l.loseChains("", 0)
	const until = 1_900_000_000_000
	want(Conflict, &Command{NoteAuditTime: &NoteAuditTime{At: 1, Until: until}})
	want(Done, &Command{NoteAuditTime: &NoteAuditTime{Epoch: l.Load().Epoch, At: 1, Until: until}})
	want(Done, noteSaved(6))
	want(Already, noteSaved(8))
	want(Done, acceptEntries())
	want(Already, acceptEntries())

	var image bytes.Buffer
	if _, err := l.Snapshot().WriteTo(&image); err != nil {
		t.Fatal(err)
	}
	m := New()
	if err := m.Restore(&image); err != nil {
		t.Fatal(err)
	}
	s := m.AuditState()
	c := s.Chain(m.AuditHeads()[0].Chain)
	if c.End != ChainLost || c.Kept.Seq != 4 || c.Saved.Seq != 6 || c.Until != until || len(s.Accepted) != 1 {
		t.Errorf("got %+v", s)
	}
}

func TestADroppedAuditChainLeavesItsTime(t *testing.T) {
	var s AuditState
	s.openOrBegin("n1")
	for i := range int64(MaxAuditChains + 1) {
		c := s.openOrBegin("n2")
		c.End = ChainLost
		c.Until = 100 + i
	}
	if len(s.Chains) != MaxAuditChains || s.DroppedUntil != 101 || s.Open("n1") == nil {
		t.Errorf("got %d chains, and those until %d dropped", len(s.Chains), s.DroppedUntil)
	}
}
