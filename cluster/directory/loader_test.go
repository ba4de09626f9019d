package directory

import (
	"bytes"
	"reflect"
	"testing"
)

func TestOneMemberIsTheLoaderFromLevel10On(t *testing.T) {
	first, second := node("n2", 1), node("n3", 1)
	report := func(n NodeInfo, folder string) *Command {
		return &Command{SetLoader: &SetLoader{Incarnation: n.Incarnation, Loader: Loader{Node: n.Name, Folder: folder, Backup: new(indexedBackup())}}}
	}
	old := atLevel(t, 9, false)
	old.want(Done, &Command{PutNode: &PutNode{Node: first, Level: 10}})
	if old.do(report(first, "/b/")); old.Load().Loader != nil {
		t.Error("level 9 has a loader")
	}

	l := atLevel(t, 10, false)
	for _, n := range []NodeInfo{first, second} {
		l.want(Done, &Command{PutNode: &PutNode{Node: n, Level: 10}})
	}
	changed := l.Changed()
	l.want(Conflict, report(node("n2", 2), "/b/"))
	l.want(Done, report(first, "/b/"))
	l.want(Already, report(first, "/b/"))
	l.want(Conflict, report(second, "/c/"))
	l.want(Already, report(second, ""))
	if l.Changed() != changed {
		t.Error("a report on a backup makes the next one due")
	}

	var image bytes.Buffer
	restored := New()
	if _, err := l.Snapshot().WriteTo(&image); err != nil {
		t.Fatal(err)
	}
	if err := restored.Restore(&image); err != nil || !reflect.DeepEqual(restored.Load().Loader, &report(first, "/b/").SetLoader.Loader) {
		t.Errorf("got %+v, %v", restored.Load().Loader, err)
	}

	wantWaiting := func(want bool) {
		t.Helper()
		if got := l.Load().LoadsBackups(); got != want {
			t.Errorf("lost shards wait: got %v, want %v", got, want)
		}
	}
	l.want(Done, &Command{PutBackupStore: &BackupStore{ID: "a", Name: "/b/"}})
	l.want(Done, &Command{RemoveNode: &RemoveNode{Name: "n2", Dead: true}})
	wantWaiting(true)
	l.want(Done, &Command{PutBackupStore: &BackupStore{Name: "/b/"}})
	wantWaiting(false)
	l.want(Done, report(second, "/c/"))
	wantWaiting(true)
	l.want(Done, report(second, ""))
	wantWaiting(false)
}
