package directory

import (
	"bytes"
	"reflect"
	"testing"

	"cloakroom/internal/test/golden"
)

// Release 0.12.0 wrote the golden file, of a memory-only cluster that was restored twice.
func TestASnapshotOfLevel10KeepsTheLoaderTheJWTClaimAndTheRestores(t *testing.T) {
	const path = "testdata/snapshot-2-level-10-memory-only.golden"
	l := &feeder{Machine: New(), t: t}
	first := initCommand(1)
	first.Init.Settings.Level = 10
	first.Init.Settings.RecoveryMode = "none"
	first.Init.Settings.SinglePerson = true
	l.want(Done, first)
	l.want(Done, &Command{PutPrincipal: accessor("access-1", 1)})
	platform := Platform{Name: "fly", Iss: "i", KeysURL: "https://k/", Audience: "a", Claim: "c"}
	l.want(Done, &Command{PutPlatform: &PutPlatform{By: "access-1", At: asked, Platform: platform}})
	for _, at := range []int64{10, 30} {
		l.restoreAlone(at)
		l.want(Done, &Command{AcceptRestore: &AcceptRestore{At: at}})
	}
	n := l.Load().Nodes[0]
	backup := &Backup{At: 5, Began: 9, Hash: Digest{1}, Indexes: []uint64{3, 4}}
	loader := Loader{Node: n.Name, Folder: "/b/", Backup: backup, Complete: Digest{1}, Failure: "away"}
	l.want(Done, &Command{SetLoader: &SetLoader{Loader: loader, Incarnation: n.Incarnation}})
	l.want(Done, &Command{NoteMemoryOnly: &NoteMemoryOnly{}})
	golden.Check(t, path, image(t, l.Machine))

	m := New()
	if err := m.Restore(bytes.NewReader(golden.Read(t, path))); err != nil {
		t.Fatal(err)
	}
	v := m.Load()
	if !reflect.DeepEqual(v.Loader, &loader) || !v.MemoryOnly {
		t.Errorf("got the loader %+v and the mark %t, want %+v and true", v.Loader, v.MemoryOnly, loader)
	}
	if got := v.Platform("fly"); got.Audience != "a" || got.Claim != "c" {
		t.Errorf("got the platform %+v, want the audience a and the claim c", got)
	}
	if got, want := v.Restores(), (RestoreHistory{Known: 10}); got != want {
		t.Errorf("got the restores %+v, want %+v", got, want)
	}
}
