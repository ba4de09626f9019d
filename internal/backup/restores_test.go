package backup_test

import (
	"testing"

	"cloakroom/cluster/directory"
	"cloakroom/internal/backup"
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
