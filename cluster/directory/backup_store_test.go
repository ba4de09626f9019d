package directory

import (
	"bytes"
	"fmt"
	"reflect"
	"testing"
	"time"

	"cloakroom/internal/test/golden"
)

func TestBackupStoresAndOverdueBackupsAreRecordedFromLevel5On(t *testing.T) {
	store := BackupStore{ID: "a", Name: "/b/", Saved: 5, By: "nightly", Failure: "full", Earlier: 1, Diverged: 2, Predecessor: "sha256:x"}
	backup := indexedBackup()
	overdue := backup
	overdue.Overdue = true
	l, old := atLevel(t, 5, false), atLevel(t, 4, false)
	l.want(Already, &Command{NoteBackup: &NoteBackup{Backup: overdue}})
	l.want(Done, &Command{NoteBackup: &NoteBackup{Backup: backup}})
	for name, cmd := range map[string]*Command{"failed-backup-store": {PutBackupStore: &store}, "overdue-backup": {NoteBackup: &NoteBackup{Backup: overdue}}} {
		data, err := cmd.Append(nil)
		if err != nil {
			t.Fatal(err)
		}
		golden.Check(t, "testdata/command-1-"+name+".golden", data)
		if result, err := old.ApplyKnown(100, data); err == nil && result.Code == Done {
			t.Errorf("level 4 takes %s", name)
		}
		l.want(Done, cmd)
		l.want(Already, cmd)
	}
	copied := BackupStore{ID: "a", Name: "/c/", MaxAgeSec: 3600}
	l.want(Done, &Command{PutBackupStore: &copied})
	for _, m := range []*feeder{l, old} {
		m.want(Done, &Command{PutNode: &PutNode{Node: node("n2", 1), Level: 5}})
	}
	restored := New()
	if err := restored.Restore(bytes.NewReader(image(t, l.Machine))); err != nil {
		t.Fatal(err)
	}
	v := restored.Load()
	if !reflect.DeepEqual(v.BackupStores, []BackupStore{store, copied}) || !v.Backup.Overdue || len(v.Starts) != 1 || old.Load().Starts != nil {
		t.Errorf("got %+v, %+v and %v", v.BackupStores, v.Backup, v.Starts)
	}
}

func TestInBackupsConsidersEveryBackupFolderThatMayHoldAnErasedPerson(t *testing.T) {
	l, erasure := atLevel(t, 5, false), &Erasure{Generation: 1, Index: 5}
	put := func(code Code, s BackupStore, wantHeld, wantDate bool) {
		t.Helper()
		l.want(code, &Command{PutBackupStore: &s})
		if held, until := l.Load().InBackupsAt(erasure, time.UnixMilli(0)); held != wantHeld || until.IsZero() == wantDate {
			t.Errorf("after %+v: got %v until %v", s, held, until)
		}
	}
	after := [][2]uint64{{1, 5}}
	put(Done, BackupStore{ID: "a", Name: "/a/", MaxAgeSec: 1}, true, true)
	put(Done, BackupStore{ID: "a", Name: "/a/", MaxAgeSec: 1, Failure: "full"}, true, false)
	put(Done, BackupStore{ID: "a", Name: "/copy/", MaxAgeSec: 1, Oldest: after}, true, false)
	put(Done, BackupStore{Name: "/a/"}, false, false)
	put(Done, BackupStore{ID: "-", Name: "/0/"}, true, false)
	for i := range maxBackupStores {
		put(Done, BackupStore{ID: "-", Name: fmt.Sprintf("/%d/", i), Oldest: after}, i == maxBackupStores-1, false)
	}
	put(Conflict, BackupStore{ID: "-", Name: "/more/"}, true, false)
	put(Done, BackupStore{ID: "b", Name: "/timed/", MaxAgeSec: 1}, true, false)
}

func TestOnlyARunningBackupJobGivesADate(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	recently := now.Add(-SaverSilence).UnixMilli()
	erasure := &Erasure{Generation: 1, Index: 5, At: recently}
	for name, c := range map[string]struct {
		saved, anywhere int64
		by              Principal
		wantDate        bool
	}{
		"running":                {saved: recently, wantDate: true},
		"silent":                 {saved: recently - 1},
		"running, below level 5": {anywhere: recently, wantDate: true},
		"silent, below level 5":  {anywhere: recently - 1},
		"revoked":                {saved: recently, by: Principal{Revoked: true}},
		"suspended":              {saved: recently, by: Principal{Suspended: true}},
		"expired":                {saved: recently, by: Principal{Grant: Grant{Expires: now.Unix()}}},
	} {
		c.by.Name = "job"
		v := View{
			Principals:   []*Principal{&c.by},
			Backup:       &Backup{At: c.anywhere},
			BackupStores: []BackupStore{{ID: "a", Name: "/a/", MaxAgeSec: 86400, Saved: c.saved, By: "job"}},
		}
		if held, until := v.InBackupsAt(erasure, now); !held || until.IsZero() == c.wantDate {
			t.Errorf("%s: got %v until %v", name, held, until)
		}
	}
}

func TestDivergenceIsStillDetectedAfterTheListOfStartsIsTrimmed(t *testing.T) {
	v := View{Settings: Settings{Level: 5}}
	var lists []Starts
	for v.Epoch = 1; v.Epoch <= 2*maxStarts; v.Epoch++ {
		v.recordStart(fmt.Sprintf("%012d", v.Epoch))
		lists = append(lists, v.Starts)
	}
	for i, earlier := range lists {
		if epoch := uint64(i + 1); len(earlier) > maxStarts || v.Starts.Diverge(earlier, epoch) || i >= maxStarts && !v.Starts.Diverge(lists[i-1], epoch) {
			t.Fatalf("the starts up to epoch %d are misjudged", epoch)
		}
	}
}
