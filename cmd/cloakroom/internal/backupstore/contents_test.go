package backupstore

import (
	"errors"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"cloakroom/internal/backup"
)

const hourMs, dayMs = 3_600_000, 86_400_000

// addAndThin adds a backup, and thins the folder behind it, with a maximum age of two days.
func (s *backupFolder) addAndThin(b state) (*backup.Archive, Thinned) {
	s.t.Helper()
	s.add(b)
	own, err := s.files[len(s.files)-1].skim(s.t.Context())
	must(s.t, err)
	t, err := (&Series{Location: s.Location, MaxAge: 2 * day}).Thin(s.t.Context(), own)
	must(s.t, err)
	return own, t
}

func (s *backupFolder) wantLeft(want ...int) {
	s.t.Helper()
	if got := s.left(); !slices.Equal(got, want) {
		s.t.Errorf("%v are left, want %v", got, want)
	}
}

func TestBackupsOfOtherHistoriesAreDeletedByAgeOnlyAfterExpireOld(t *testing.T) {
	restored := func(time int) state { return state{time: time, start: "own", lineage: 1, restoredAt: 3} }
	inBothStores(t, "they", func(t *testing.T, at Location) {
		s := newBackupFolder(t, at, []state{{time: 1, other: true}, {time: 2, start: "own"}, {time: dayMs, epoch: 3, start: "own"}, {time: dayMs + 1, epoch: 9, start: "copy"}})
		own, got := s.addAndThin(restored(2*dayMs + hourMs))
		if s.wantLeft(0, 1, 2, 3, 4); got.Earlier != 2 || got.Diverged != 1 || got.Oldest != nil || !got.Unbounded {
			t.Errorf("got %+v", got)
		}
		if n, err := s.ExpireOld(t.Context(), "", own); n != 3 || err != nil {
			t.Errorf("got %d, %v", n, err)
		}
		must(t, s.files[0].Remove(t.Context()))
		if found, err := s.Newest(t.Context(), func(string) {}); err != nil || !slices.Equal(found, s.files[4:]) {
			t.Errorf("a restore gets %v, %v", found, err)
		}
		if found, _, err := s.Before(t.Context(), time.UnixMilli(2*dayMs), func(string) {}); found != s.files[2] {
			t.Errorf("a revert gets %v, %v", found, err)
		}
		_, got = s.addAndThin(restored(2*dayMs + 2*hourMs))
		if s.wantLeft(2, 3, 4, 5); got.Earlier != 0 || got.Diverged != 0 || got.Oldest != nil {
			t.Errorf("the copy's backup does not count: %+v", got)
		}
		s.addAndThin(restored(400 * dayMs)) // the clock jumps
		s.wantLeft(2, 3, 4, 5, 6)
		must(t, s.files[6].Remove(t.Context()))
		s.addAndThin(restored(3*dayMs + hourMs))
		_, got = s.addAndThin(restored(3*dayMs + 2*hourMs))
		all, err := s.store.list(t.Context())
		if got.Oldest == nil || got.Unbounded || slices.ContainsFunc(all, isMarker) || err != nil {
			t.Errorf("got %+v beside %q, %v", got, all, err)
		}
	})
}

func TestARevertRefusesAFolderWithBackupsOfBothACopyAndTheOriginal(t *testing.T) {
	at, err := Parse(t.TempDir())
	must(t, err)
	s := newBackupFolder(t, at, []state{{time: 2, epoch: 9, start: "copy"}, {time: 3, start: "own"}})
	if _, err := s.AllBefore(t.Context(), time.UnixMilli(9), nil); err == nil || strings.Count(err.Error(), ".tar") != 2 {
		t.Errorf("got %v", err)
	}
}

func TestOnlyAClusterThatHasStoppedSavingIsAPredecessor(t *testing.T) {
	at, err := Parse(t.TempDir())
	must(t, err)
	s := newBackupFolder(t, at, []state{{time: 1, other: true, people: [2]uint64{3, 4}}})
	if a, err := s.Predecessor(t.Context()); a == nil || a.Subjects != 7 {
		t.Errorf("got %v, %v", a, err)
	}
	if _, got := s.addAndThin(state{time: 2}); got.Predecessor == nil {
		t.Errorf("got %+v", got)
	}
	s.add(state{time: 3, other: true, people: [2]uint64{3, 4}})
	if _, got := s.addAndThin(state{time: 4}); got.Predecessor != nil || got.Foreign != 2 {
		t.Errorf("beside a cluster that shares the folder: got %+v", got)
	}
	for days := range 5 {
		if _, got := s.addAndThin(state{time: (1 + days) * dayMs}); got.Predecessor != nil {
			t.Fatal("the other cluster became a predecessor when the backups from before its last were deleted")
		}
	}
}

func TestAnUndeletableBackupIsReportedAndOthersAreStillDeleted(t *testing.T) {
	withS3(t, "http://s3.example.org", func(t *testing.T, bucket *fakeS3, at Location) {
		s, deletes := newBackupFolder(t, at, []state{{time: 1}, {time: 2}, {time: 3}, {time: 2*dayMs + 4}}), 0
		bucket.refuse("ObjectLocked", func(r *http.Request) bool {
			locked := r.Method == http.MethodDelete && strings.HasSuffix(r.URL.Path, s.files[1].name)
			if locked {
				deletes++
			}
			return locked
		})
		own, err := s.files[3].skim(t.Context())
		must(t, err)
		series := Series{Location: at, MaxAge: 2 * day}
		for range 2 {
			got, err := series.Thin(t.Context(), own)
			if s.wantLeft(1, 3); err != nil || got.Undeleted == nil || !got.Unbounded || got.Oldest[0][1] != 2 || deletes != 1 {
				t.Errorf("got %+v, %v after %d attempts", got, err, deletes)
			}
		}
		s.add(state{time: 2*dayMs + 5})
		if p := s.prune(4, 1); p.Undeleted == nil || !strings.Contains(p.Undeleted.Error(), "ObjectLocked") {
			t.Errorf("got %+v", p)
		}
		s.wantLeft(1, 4)
	})
}

func TestRenamedUnfinishedAndCompressedBackupsCountAsHoldingPeople(t *testing.T) {
	dir := t.TempDir() + "/"
	at, err := Parse(dir)
	must(t, err)
	s, hidden := newBackupFolder(t, at, []state{{time: 1}}), dir+".cloakroom-"+strings.Repeat("A", 26)
	must(t, errors.Join(os.Rename(s.files[0].String(), dir+"before-upgrade"), os.WriteFile(hidden, nil, 0o600), os.WriteFile(dir+".cloakroom-notes", nil, 0o600)))
	if _, got := s.addAndThin(state{time: 2}); got.Oldest != nil {
		t.Errorf("a file that is being written does not count: %+v", got)
	}
	must(t, os.Chtimes(hidden, time.Time{}, time.Now().Add(-2*time.Hour)))
	_, got := s.addAndThin(state{time: 3})
	if all, _ := s.store.list(t.Context()); len(all) != 4 || got.Oldest == nil || got.Oldest[0][1] != 1 || !got.Unbounded {
		t.Errorf("got %+v beside %q", got, all)
	}
	for i, ending := range []string{".sha256", ".gz"} {
		must(t, os.WriteFile(s.files[0].String()+ending, nil, 0o600))
		if _, got := s.addAndThin(state{time: 4 + i}); (got.Oldest == nil) != (ending == ".gz") {
			t.Errorf("beside %s: got %+v", ending, got)
		}
	}
}

// A killed command sends no further request. The next one must find a good backup, count what is left, and finish the work.
func TestAKillAtAnyS3RequestLeavesAGoodBackupAndLaterRunsCleanUp(t *testing.T) {
	step := 1
	if testing.Short() {
		step = 7
	}
	for n, finished := 1, false; !finished; n += step {
		withS3(t, "http://s3.example.org", func(t *testing.T, bucket *fakeS3, at Location) {
			s := newBackupFolder(t, at, []state{{time: 1}, {time: 2}, {time: 2*dayMs + 3}})
			last, requests := s.files[2], 0
			data := bucket.objects[last.name]
			own, err := last.skim(t.Context())
			must(t, errors.Join(err, last.Remove(t.Context())))
			bucket.refuse("Killed", func(*http.Request) bool { requests++; return requests > n })
			if last.Create(t.Context(), func(w io.Writer) error { _, err := w.Write(data); return err }) == nil {
				_, _ = (&Series{Location: at, MaxAge: 2 * day}).Thin(t.Context(), own)
			}
			bucket.intercept, finished = nil, requests <= n
			if found, err := at.Newest(t.Context(), nil); err != nil || found[0] == s.files[0] {
				t.Errorf("after %d requests: got %v, %v", n, found, err)
			}
			incomplete := len(bucket.drafts) > 0
			if _, got := s.addAndThin(state{time: 2*dayMs + 4}); incomplete != (got.Oldest == nil) {
				t.Errorf("after %d requests: got %+v with %d incomplete uploads", n, got, len(bucket.drafts))
			}
			bucket.begun = bucket.begun.Add(-2 * day)
			if _, got := s.addAndThin(state{time: 2*dayMs + 5}); got.Oldest == nil || len(bucket.drafts) > 0 || s.left()[0] < 2 {
				t.Errorf("after %d requests: got %+v and %v", n, got, s.left())
			}
		})
	}
}

func TestABackupFolderKeepsItsIDAfterItsIDFileIsDeleted(t *testing.T) {
	inBothStores(t, "it", func(t *testing.T, at Location) {
		_, inS3 := at.store.(*bucket)
		first, err := at.Identify(t.Context(), nil)
		must(t, errors.Join(err, at.Mark(t.Context(), &first), at.store.remove(t.Context(), idPrefix+first.ID)))
		for _, id := range []string{first.ID, "OF-0.5.0"} {
			if got, err := at.Identify(t.Context(), []string{id}); err != nil || got.Empty == inS3 || inS3 && got.ID != id {
				t.Errorf("without backups: got %+v, %v, want %s", got, err, id)
			}
		}
		newBackupFolder(t, at, []state{{time: 1}})
		if got, err := at.Identify(t.Context(), []string{first.ID}); err != nil || got.Empty || got.ID != first.ID {
			t.Errorf("got %+v, %v, want %s", got, err, first.ID)
		}
	})
}
