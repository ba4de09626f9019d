package backupstore

import (
	"bytes"
	"cmp"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"cloakroom/internal/backup"
)

func TestThinningDeletesByAgeAndSparesBackupsBeforeLargeChanges(t *testing.T) {
	const m, h, d = 60_000, 3_600_000, 86_400_000
	at := func(times ...int) (list []state) {
		for _, ms := range times {
			list = append(list, state{time: ms, people: [2]uint64{400, 400}})
		}
		return list
	}
	from := func(first int, change func(*state), list []state) []state {
		for i := first; i < len(list); i++ {
			change(&list[i])
		}
		return list
	}
	overwrite := func(s *state) { s.overwrites = 100 }
	for name, c := range map[string]struct {
		saved     []state
		left      []int
		spared    string
		unbounded bool
		quiet     uint64
		byHand    int // if not 0, the number of a backup that is taken by hand, and so starts no pruning
	}{
		"by age":                    {saved: at(m, d+m, d+2*h, 3*d+h, 3*d+h+m, 3*d+2*h, 3*d+5*h, 3*d+5*h+m), left: []int{2, 4, 5, 6, 7}},
		"overwrites":                {saved: from(3, overwrite, at(m, 2*m, 3*m, 4*m, 5*m, 2*d)), left: []int{1, 2, 4, 5}, spared: "until 1970-01-04T00:03"},
		"erasures beside sign-ups":  {saved: from(1, func(s *state) { s.erased = 100 }, at(m, 2*m, 3*m, 2*d)), left: []int{0, 2, 3}, spared: "many people"},
		"few people":                {saved: from(3, overwrite, at(m, 2*m, 3*m, 4*m, 5*m, 2*d)), left: []int{1, 2, 4, 5}, quiet: 801},
		"a backup by hand":          {saved: from(3, overwrite, at(m, 2*m, 3*m, 4*m, 5*m, 2*d)), byHand: 3, left: []int{1, 2, 4, 5}, spared: "until 1970-01-04T00:03"},
		"a drop":                    {saved: from(1, func(s *state) { s.people[0] = 0 }, at(m, 2*m, 2*d)), left: []int{0, 1, 2}, spared: "many people"},
		"a change that goes on":     {saved: from(1, func(s *state) { s.overwrites = uint64(s.time) }, at(m, 2*m, 3*m, 4*m, 2*d)), left: []int{0, 3, 4}, spared: "many people"},
		"spared too long":           {saved: from(1, overwrite, at(m, 2*m, 2*d, 4*d)), left: []int{2, 3}},
		"the clock jumps ahead":     {saved: at(m, d, 400*d, 400*d+m), left: []int{0, 1, 2, 3}},
		"and stays there":           {saved: at(m, d, 400*d, 401*d+m), left: []int{2, 3}},
		"and comes back":            {saved: at(m, 400*d, d), left: []int{0, 1, 2}, spared: "future", unbounded: true},
		"a loss":                    {saved: from(1, func(s *state) { s.restarts = 1 }, at(m, 2*d, 4*d)), left: []int{0, 1, 2}, unbounded: true},
		"the next one is cut short": {saved: []state{{time: m}, {time: 2 * m, cut: true}, {time: 2 * d}}, left: []int{0, 1, 2}, spared: "cut short", unbounded: true},
	} {
		t.Run(name, func(t *testing.T) {
			folder, err := ParseFolder(t.TempDir())
			must(t, err)
			s := newBackupFolder(t, folder, nil)
			series, second := Series{Location: folder, MaxAge: 3 * day, QuietBelow: c.quiet}, Series{Location: folder, MaxAge: 3 * day}
			var previous *backup.Archive
			var got Thinned
			for i, b := range c.saved {
				b.epoch = i + 1
				s.add(b)
				if own, err := s.files[i].skim(t.Context()); err == nil && (i == 0 || i != c.byHand) {
					late := make(chan error)
					go func() { // a second loop in the same folder, which is one backup behind
						_, err := second.Thin(t.Context(), cmp.Or(previous, own))
						late <- err
					}()
					got, err = series.Thin(t.Context(), own)
					must(t, errors.Join(err, <-late))
					previous = own
				}
			}
			spared := strings.Join(got.Spared, "\n")
			if !slices.Equal(s.left(), c.left) || !strings.Contains(spared, c.spared) || c.spared == "" && spared != "" || got.Unbounded != c.unbounded {
				t.Errorf("got %v and %+v, want %v", s.left(), got, c.left)
			}
			if unknown := c.spared == "cut short"; unknown != (got.Oldest == nil) || !unknown && got.Oldest[0][1] != uint64(c.left[0]+1) {
				t.Errorf("got %v as the oldest positions, want those of file %d", got.Oldest, c.left[0])
			}
		})
	}
}

func TestAFullFolderIsThinnedOnlyIfItsNewestBackupIsIntact(t *testing.T) {
	folder, err := ParseFolder(t.TempDir())
	must(t, err)
	s, series := newBackupFolder(t, folder, []state{{time: 1}, {time: 2}, {time: 3}}), Series{Location: folder, MaxAge: time.Hour}
	newest, err := s.files[2].skim(t.Context())
	must(t, err)
	whole, err := os.ReadFile(newest.Name)
	must(t, err)
	damaged := slices.Clone(whole)
	damaged[bytes.Index(whole, s.keyring)+len(s.keyring)-1]++
	for _, c := range []struct {
		name     string
		file     []byte
		after    time.Duration
		restarts uint64
		left     []int
	}{
		{"nothing is due", whole, time.Minute, 0, []int{0, 1, 2}},
		{"the newest is damaged", damaged, day, 0, []int{0, 1, 2}},
		{"a shard was lost since", whole, day, 1, []int{0, 1, 2}},
		{"the clock has jumped", whole, 400 * day, 0, []int{0, 1, 2}},
		{"all are too old", whole, day, 0, []int{2}},
	} {
		must(t, os.WriteFile(newest.Name, c.file, 0o600))
		h := newest.Header
		h.Created, h.Restarts = c.after.Milliseconds(), c.restarts
		if _, err := series.MakeRoom(t.Context(), h); !slices.Equal(s.left(), c.left) {
			t.Errorf("%s: got %v and %v, want %v", c.name, s.left(), err, c.left)
		}
	}
}

func TestBeforeFindsTheLastWholeBackupWithPeople(t *testing.T) {
	folder, err := ParseFolder(t.TempDir())
	must(t, err)
	s := newBackupFolder(t, folder, []state{{time: 1}, {time: 2}, {time: 3, bare: true}, {time: 4, cut: true}, {time: 5}})
	warnings := 0
	warn := func(string) { warnings++ }
	if got, _, err := s.Before(t.Context(), time.UnixMilli(5), warn); got != s.files[1] || warnings != 1 {
		t.Errorf("got %v, %v and %d warnings", got, err, warnings)
	}
	if _, _, err := s.Before(t.Context(), time.UnixMilli(1), warn); err == nil || !strings.Contains(err.Error(), "the oldest is from") {
		t.Errorf("got %v", err)
	}
}

// A receipt says that a backup is gone one day after its maximum age. That holds only for a daily timer.
func TestThinningReportsWhetherBackupsAreTakenDaily(t *testing.T) {
	for days, left := range map[int]int{1: 6, 7: 5} {
		folder, err := ParseFolder(t.TempDir())
		must(t, err)
		s := newBackupFolder(t, folder, nil)
		for i := range 6 {
			s.add(state{time: 1 + i*days*86_400_000, epoch: i + 1})
			own, err := s.files[i].skim(t.Context())
			must(t, err)
			if got, err := (&Series{Location: folder, MaxAge: 30 * day}).Thin(t.Context(), own); err != nil || got.Daily != (days == 1 && i > 0) {
				t.Errorf("run %d, every %d days: got %+v, %v", i, days, got, err)
			}
		}
		if len(s.left()) != left {
			t.Errorf("every %d days: %v are left", days, s.left())
		}
	}
}
