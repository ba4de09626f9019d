package backup_test

import (
	"encoding/json"
	"testing"

	"cloakroom/cluster/directory"
	"cloakroom/internal/backup"
	"cloakroom/internal/test/golden"
)

func TestTheManifestsOfOlderReleasesShowAnEarlierRestore(t *testing.T) {
	origin := &directory.Origin{Epoch: 7}
	for name, c := range map[string]struct {
		manifest backup.Manifest
		want     directory.RestoreHistory
	}{
		"never restored": {},
		"recovered":      {manifest: backup.Manifest{Header: backup.Header{Recoveries: 1}}},
		"accepted": {
			backup.Manifest{Header: backup.Header{Recoveries: 1}, RestoredFrom: origin},
			directory.RestoreHistory{Incomplete: true},
		},
		"not accepted": {
			backup.Manifest{Header: backup.Header{Recoveries: 1, UnknownSince: 5}, RestoredFrom: origin},
			directory.RestoreHistory{Known: 5},
		},
		"restored twice": {
			backup.Manifest{Header: backup.Header{Recoveries: 2, UnknownSince: 5}, RestoredFrom: origin},
			directory.RestoreHistory{Known: 5, Incomplete: true},
		},
	} {
		set := backup.Set{Files: []*backup.Archive{{Manifest: c.manifest}}}
		if got := set.EarlierRestores(); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

// A restored cluster of release 0.12.0 wrote the golden file.
func TestTheGoldenManifestHasTheHistoryOfRestores(t *testing.T) {
	want := golden.Read(t, "testdata/manifest-restores.golden")
	var manifest backup.Manifest
	if err := json.Unmarshal(want, &manifest); err != nil {
		t.Fatal(err)
	}
	set := backup.Set{Files: []*backup.Archive{{Manifest: manifest}}}
	if got, want := set.EarlierRestores(), (directory.RestoreHistory{Known: 1799158687323}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if got, err := json.Marshal(manifest); err != nil || string(got) != string(want) {
		t.Errorf("the manifest is written as %s, %v", got, err)
	}
}
