package directory

import (
	"bytes"
	"testing"
)

func TestOnlyTheLatestBackupOfEachKindIsRecorded(t *testing.T) {
	l := atLevel(t, 2, false)
	began := l.Load().Epoch
	note := func(at int64, began uint64, directoryOnly bool) *Command {
		return &Command{NoteBackup: &NoteBackup{Backup: Backup{At: at, Began: began, Hash: Digest{1}}, DirectoryOnly: directoryOnly}}
	}
	l.want(Done, note(20, began, false))
	l.want(Already, note(20, began, false))
	l.want(Already, note(30, began-1, false)) // another node's clock is ahead
	l.want(Done, note(10, began, true))
	l.want(Conflict, note(40, began+100, false))
	l.want(Invalid, note(0, began, false))
	if v := l.Load(); v.Backup.At != 20 || v.DirectoryBackup.At != 10 {
		t.Errorf("got %+v and %+v", v.Backup, v.DirectoryBackup)
	}
}

func TestARestoreOfAnUnacceptedRestoreKeepsTheEarlierTime(t *testing.T) {
	l := atLevel(t, 2, false)
	restore := func(at, known int64) *Restore {
		n := l.Load().Nodes[0]
		voter := ReplicaInfo{ID: "r", Address: "a", Node: n.Name, Incarnation: n.Incarnation, State: Voter}
		if err := l.RestoreAlone(&Survivor{Node: n, Replica: voter, ID: ID{byte(at)}, At: at}, known); err != nil {
			t.Fatal(err)
		}
		return l.Load().Restore
	}
	l.want(Conflict, &Command{AcceptRestore: &AcceptRestore{At: 20}})
	restore(20, 10)
	if got := restore(40, 30); got.Known != 10 || !l.Load().AwaitsAcceptance() {
		t.Errorf("got %+v", got)
	}
	l.want(Conflict, &Command{AcceptRestore: &AcceptRestore{At: 20}})
	l.want(Done, &Command{AcceptRestore: &AcceptRestore{At: 40}})
	l.want(Already, &Command{AcceptRestore: &AcceptRestore{At: 40}})
	if got := restore(60, 50); got.Known != 50 || got.Accepted {
		t.Errorf("got %+v", got)
	}
}

func TestAChainOfRestoresKeepsItsEarliestTimeFromLevel10On(t *testing.T) {
	for level, want := range map[uint32]RestoreHistory{9: {Known: 50, Incomplete: true}, 10: {Known: 10}} {
		l := atLevel(t, level, false)
		for _, known := range []int64{10, 30, 50} {
			n := l.Load().Nodes[0]
			voter := ReplicaInfo{ID: "r", Address: "a", Node: n.Name, Incarnation: n.Incarnation, State: Voter}
			if err := l.RestoreAlone(&Survivor{Node: n, Replica: voter, ID: ID{byte(known)}, At: known + 1}, known); err != nil {
				t.Fatal(err)
			}
			l.want(Done, &Command{AcceptRestore: &AcceptRestore{At: known + 1}})
		}
		snapshot := image(t, l.Machine)
		if err := l.Restore(bytes.NewReader(snapshot)); err != nil {
			t.Fatal(err)
		}
		hasMember := bytes.Contains(snapshot, []byte(`"earlier":{"known_ms":10}`))
		if got := l.Load().Restores(); got != want || hasMember != (level == 10) {
			t.Errorf("level %d: got %+v, want %+v; the snapshot has the earlier time: %v", level, got, want, hasMember)
		}
	}
}
