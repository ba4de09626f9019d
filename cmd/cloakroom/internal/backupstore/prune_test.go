package backupstore

import (
	"slices"
	"testing"
)

func TestPruningByCountSparesBackupsYoungerThanTheMaximumAge(t *testing.T) {
	for name, test := range map[string]struct {
		last        state
		keep, young int
		left        []int
	}{
		"older ones are deleted": {state{time: 3 * dayMs}, 1, 2, []int{1, 2, 3}},
		"young ones count":       {state{time: 3 * dayMs}, 3, 0, []int{1, 2, 3}},
		"the number still holds": {state{time: 3 * dayMs}, 4, 0, []int{0, 1, 2, 3}},
		"the clock has jumped":   {state{time: 20 * dayMs}, 1, 3, []int{0, 1, 2, 3}},
	} {
		at, err := ParseFolder(t.TempDir())
		must(t, err)
		s := newBackupFolder(t, at, []state{{time: 1}, {time: dayMs}, {time: 2 * dayMs}, test.last})
		own, err := s.files[3].skim(t.Context())
		must(t, err)
		p, err := s.files[3].Prune(t.Context(), own, test.keep, 2*day)
		must(t, err)
		if got := s.left(); !slices.Equal(got, test.left) || p.Young != test.young {
			t.Errorf("%s: got %v with %d spared, want %v with %d", name, got, p.Young, test.left, test.young)
		}
	}
}

func TestABucketThatCannotBeListedKeepsItsReportedID(t *testing.T) {
	at := Location{store: &bucket{id: "s3-own"}}
	for known, want := range map[string]string{"s3-own": "s3-own", "s3-other": NoID, NoID: NoID} {
		if got := at.UnlistedID([]string{known}); got != want {
			t.Errorf("known as %s: got %s, want %s", known, got, want)
		}
	}
}
