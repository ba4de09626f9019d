package backupstore

import (
	"os"
	"slices"
	"testing"
)

func TestThinningSparesTheLastBackupBeforeGradualMassOverwrites(t *testing.T) {
	type phase struct {
		backups, minutes int
		changes          uint64 // between two backups
		budgets          []uint32
	}
	daily, hourly := []uint32{86400}, []uint32{3600}
	for name, c := range map[string]struct {
		phases []phase
		spared []int // the first backup has the number 0
	}{
		"in a new folder":             {[]phase{{8, 4, 50, nil}}, []int{0}},
		"after a quiet time":          {[]phase{{3, 720, 0, nil}, {8, 4, 50, nil}}, []int{3}},
		"amid ordinary edits":         {[]phase{{10, 120, 5, nil}, {10, 4, 1, nil}, {4, 4, 30, nil}}, []int{20}},
		"with pauses":                 {[]phase{{3, 720, 2, nil}, {1, 4, 60, nil}, {4, 4, 0, nil}, {1, 4, 60, nil}}, []int{3}},
		"over many hours":             {[]phase{{3, 720, 2, nil}, {2, 4, 0, nil}, {20, 20, 5, nil}}, []int{5}},
		"too small":                   {[]phase{{3, 720, 2, nil}, {3, 4, 20, nil}, {3, 720, 2, nil}}, nil},
		"small, but at a budget":      {[]phase{{3, 720, 2, nil}, {2, 4, 5, nil}, {1, 4, 5, hourly}, {5, 30, 1, hourly}}, []int{3}},
		"a budget that stays reached": {[]phase{{3, 720, 0, nil}, {1, 4, 5, daily}, {20, 60, 1, daily}}, []int{3}},
		"steady traffic":              {[]phase{{40, 60, 30, nil}}, []int{0}},
		"heavy steady traffic":        {[]phase{{40, 60, 500, nil}}, []int{0}},
		"amid steady traffic":         {[]phase{{26, 60, 30, nil}, {3, 4, 2, nil}, {3, 4, 50, nil}}, []int{0, 29}},
	} {
		t.Run(name, func(t *testing.T) {
			if testing.Short() && name != "amid steady traffic" && slices.ContainsFunc(c.phases, func(p phase) bool { return p.backups >= 10 }) {
				t.Skip("long: each of dozens of backups reads all the others")
			}
			t.Parallel()
			folder, err := ParseFolder(t.TempDir())
			must(t, err)
			b := state{time: 1, epoch: 1, people: [2]uint64{500, 500}}
			s := newBackupFolder(t, folder, []state{b})
			for _, p := range append(c.phases, phase{2, 1440, 0, nil}) {
				for range p.backups {
					b.time, b.epoch, b.overwrites, b.budgets = b.time+p.minutes*60_000, b.epoch+1, b.overwrites+p.changes, p.budgets
					s.add(b)
					own, err := s.files[len(s.files)-1].skim(t.Context())
					must(t, err)
					_, err = (&Series{Location: folder, MaxAge: 30 * day}).Thin(t.Context(), own) // a new command each time, as with a timer
					must(t, err)
				}
			}
			var spared []int
			for _, i := range s.left() {
				if _, err := os.Stat(s.files[i].String() + sparedSuffix); err == nil {
					spared = append(spared, i)
				}
			}
			if !slices.Equal(spared, c.spared) {
				t.Errorf("got %v of %v, want %v", spared, s.left(), c.spared)
			}
		})
	}
}
