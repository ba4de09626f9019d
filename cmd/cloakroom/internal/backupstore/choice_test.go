package backupstore

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/backup"
	"cloakroom/securemem"
	"cloakroom/securemem/keyring"
	"cloakroom/snapshot"
)

// state describes a backup of two shards.
type state struct {
	time, epoch   int // the epoch is the time, unless it is set
	people        [2]uint64
	erased        uint64 // in the second shard
	restarts      uint32 // of the second shard
	overwrites    uint64
	budgets       []uint32
	lineage       byte
	bare, audit   bool
	loss          bool // a data loss that nobody has accepted
	old           bool // 0.3.0 wrote it
	cut, unusable bool
	other         bool   // it is of another cluster
	start         string // the ID of a start at epoch 2
	restoredAt    uint64 // the epoch of the lineage before, from which the cluster was restored
}

// backupFolder is a folder with signed backups.
type backupFolder struct {
	Location
	t       *testing.T
	ring    *keyring.Keyring
	keyring []byte
	files   []Location
}

func goldenBackup(t *testing.T) []byte {
	data, err := os.ReadFile("../../../../internal/backup/testdata/backup-1.golden")
	must(t, err)
	return data
}

func newBackupFolder(t *testing.T, at Location, states []state) *backupFolder {
	memory, err := securemem.Open(securemem.Config{Lock: securemem.LockOff, Limit: 1 << 20})
	must(t, err)
	t.Cleanup(func() { memory.Close() })
	ring, err := keyring.New(keyring.Config{Memory: memory, Cluster: directory.ID{1}, NextSealingNumber: func() (cloakroom.SealingNumber, error) { return 1, nil }})
	must(t, err)
	t.Cleanup(func() { ring.Close() })
	golden, err := backup.Read(bytes.NewReader(goldenBackup(t)), nil)
	must(t, err)
	s := &backupFolder{Location: at, t: t, ring: ring, keyring: golden.Keyring}
	for _, b := range states {
		s.add(b)
	}
	return s
}

func (s *backupFolder) add(b state) {
	epoch := uint64(cmp.Or(b.epoch, b.time))
	h := backup.Header{Cluster: directory.ID{1}, Lineage: directory.ID{b.lineage}, Recoveries: uint32(b.lineage), Created: int64(b.time), Began: epoch, Audit: b.audit, Loss: b.loss}
	m := backup.Manifest{Oldest: 1, Highest: 1, Overwrites: b.overwrites, Budgets: b.budgets}
	if b.start != "" {
		m.Starts = directory.Starts{{Epoch: 2, ID: b.start}}
	}
	if b.restoredAt > 0 {
		m.RestoredFrom = &directory.Origin{Lineage: directory.ID{b.lineage - 1}, Epoch: b.restoredAt}
	}
	if b.other {
		h.Cluster = directory.ID{2}
	}
	if !b.bare {
		h.Shards = 2
	}
	if !b.old {
		h.Restarts = uint64(b.restarts)
	}
	var file bytes.Buffer
	w, err := backup.NewWriter(&file, h, s.ring)
	must(s.t, err)
	keyEpoch, recipient := s.ring.SnapshotRecipient()
	for i := 1; i <= h.Shards+1; i++ {
		g := i % (h.Shards + 1)
		part := snapshot.Header{Origin: snapshot.Origin{Cluster: h.Cluster, Group: uint32(g), Generation: 1, Index: epoch, Term: 1}, Created: h.Created, Epoch: keyEpoch}
		if g > 0 {
			part.Living, part.Records = b.people[g-1], 1000
		}
		if g == 2 {
			part.Generation, part.Erased = 1+b.restarts, b.erased
		}
		dst, err := w.CreateSnapshot(directory.GroupID(g), snapshot.Size(0))
		must(s.t, err)
		sealed, err := snapshot.NewWriter(dst, part, snapshot.Seal{Recipient: recipient, Sign: s.ring.SignNamed})
		must(s.t, err)
		must(s.t, sealed.Close())
	}
	must(s.t, w.Finish(s.keyring, m))
	if b.cut {
		file.Truncate(file.Len() / 2)
	} else if b.unusable {
		file.Reset()
	}
	at := s.For(h)
	must(s.t, at.Create(s.t.Context(), func(w io.Writer) error { _, err := file.WriteTo(w); return err }))
	s.files = append(s.files, at)
}

// prune runs --keep for the file with that number.
func (s *backupFolder) prune(own, keep int) Pruned {
	a, err := s.files[own].skim(s.t.Context())
	must(s.t, err)
	p, err := s.files[own].Prune(s.t.Context(), a, keep, 0)
	must(s.t, err)
	return p
}

// left returns the numbers of the files that exist.
func (s *backupFolder) left() (numbers []int) {
	names, err := s.store.list(s.t.Context())
	must(s.t, err)
	for i, at := range s.files {
		if slices.Contains(names, at.name) {
			numbers = append(numbers, i)
		}
	}
	return numbers
}

// inBothStores runs a test in a folder and in S3.
func inBothStores(t *testing.T, name string, test func(*testing.T, Location)) {
	t.Run(name+" in a folder", func(t *testing.T) {
		dir, err := Parse(t.TempDir())
		must(t, err)
		test(t, dir)
	})
	t.Run(name+" in S3", func(t *testing.T) {
		withS3(t, "http://s3.example.org", func(t *testing.T, _ *fakeS3, at Location) { test(t, at) })
	})
}

func TestPruningDeletesOnlyBackupsThatTheNewOneSupersedes(t *testing.T) {
	for name, test := range map[string]struct {
		states []state // the command wrote the last one
		keep   int
		left   []int
	}{
		"the oldest":          {[]state{{time: 1, old: true}, {time: 2}, {time: 3}}, 2, []int{1, 2}},
		"the other kind":      {[]state{{time: 1, bare: true}, {time: 2}, {time: 3}}, 1, []int{0, 2}},
		"a lost shard":        {[]state{{time: 1}, {time: 2}, {time: 3, restarts: 1}, {time: 4, restarts: 1}}, 1, []int{0, 1, 3}},
		"a loss under 0.3.0":  {[]state{{time: 1, old: true}, {time: 2, old: true, restarts: 1}, {time: 3, restarts: 1}}, 1, []int{0, 2}},
		"a directory":         {[]state{{time: 1, bare: true}, {time: 2, bare: true, restarts: 1}, {time: 3, bare: true, restarts: 1}}, 1, []int{0, 2}},
		"a restore":           {[]state{{time: 1}, {time: 2, lineage: 1}}, 1, []int{0, 1}},
		"a copy of the node":  {[]state{{time: 1}, {time: 2, start: "copy"}, {time: 3, start: "own"}}, 1, []int{1, 2}},
		"a faster timer":      {[]state{{time: 1}, {time: 2}, {time: 4}, {time: 5}, {time: 3}}, 2, []int{1, 2, 3, 4}},
		"a clock that is off": {[]state{{time: 1, epoch: 9}, {time: 2}}, 1, []int{0, 1}},
		"damaged files":       {[]state{{time: 1}, {time: 2, cut: true}, {time: 3, unusable: true}, {time: 4}}, 2, []int{0, 1, 2, 3}},
		"audit logs":          {[]state{{time: 1, audit: true}, {time: 2}, {time: 3}}, 1, []int{0, 2}},
	} {
		inBothStores(t, name, func(t *testing.T, at Location) {
			s := newBackupFolder(t, at, test.states)
			if p := s.prune(len(s.files)-1, test.keep); !slices.Equal(s.left(), test.left) || len(p.Deleted) != len(s.files)-len(test.left) || p.Versioned {
				t.Errorf("%v are left, want %v: %+v", s.left(), test.left, p)
			}
		})
	}
}

func TestNewestWarnsOrRefusesIfAnotherBackupMayBeBetterToRestore(t *testing.T) {
	many, few := [2]uint64{5, 5}, [2]uint64{50, 1}
	for name, test := range map[string]struct {
		states []state
		found  []int // nil: it refuses
		says   string
	}{
		"a newer directory":      {[]state{{time: 1}, {time: 2, bare: true}, {time: 3}, {time: 4, bare: true}}, []int{3, 2}, ""},
		"a restart":              {[]state{{time: 1}, {time: 2, start: "own"}}, []int{1}, ""},
		"a copy of the node":     {[]state{{time: 1}, {time: 2, start: "own"}, {time: 3, start: "copy"}}, nil, "several histories"},
		"a copy while it ran":    {[]state{{time: 1}, {time: 2, start: "copy"}, {time: 3}}, nil, "several histories"},
		"a busier copy":          {[]state{{time: 2, epoch: 9, start: "copy"}, {time: 3}}, nil, "several histories"},
		"two restores in a row":  {[]state{{time: 1, people: many}, {time: 2, lineage: 1, restoredAt: 1}, {time: 3, lineage: 2, restoredAt: 2}}, []int{2}, "restored itself"},
		"the original goes on":   {[]state{{time: 1}, {time: 2, lineage: 1, restoredAt: 1}, {time: 3}}, nil, "several histories"},
		"a restore and a copy":   {[]state{{time: 2, start: "copy"}, {time: 3, start: "own"}, {time: 4, start: "own", lineage: 1, restoredAt: 3}}, nil, "several histories"},
		"expired people":         {[]state{{time: 1, people: many}, {time: 2}}, []int{1}, ""},
		"one lost shard":         {[]state{{time: 1, people: many}, {time: 2, people: few, restarts: 1}}, nil, "people: 10"},
		"a loss under 0.3.0":     {[]state{{time: 1, people: many, old: true}, {time: 2, restarts: 1, old: true}}, nil, "after a loss"},
		"two losses":             {[]state{{time: 1, people: many}, {time: 2, restarts: 1}, {time: 3, restarts: 2}}, nil, "after a loss"},
		"only a directory":       {[]state{{time: 1, people: many}, {time: 2, bare: true, restarts: 1}}, []int{1, 0}, ""},
		"a loss that was filled": {[]state{{time: 1, people: many}, {time: 2, people: few, erased: 4, restarts: 1}}, []int{1}, "from before a loss"},
		"a rehearsal":            {[]state{{time: 1, people: many}, {time: 2, lineage: 1}}, nil, "people: 10; recoveries and restores before it: 0"},
		"a clock that is off":    {[]state{{time: 9, epoch: 1}, {time: 2}}, []int{1}, "a clock was wrong"},
		"a damaged newest file":  {[]state{{time: 1}, {time: 2, cut: true}}, nil, "cut short"},
		"a damaged older file":   {[]state{{time: 1, unusable: true}, {time: 2}}, []int{1}, "cannot be used"},
	} {
		inBothStores(t, name, func(t *testing.T, at Location) {
			s, said := newBackupFolder(t, at, test.states), ""
			found, err := s.Newest(t.Context(), func(text string) { said += text })
			var numbers []int
			for _, at := range found {
				numbers = append(numbers, slices.Index(s.files, at))
			}
			if err != nil {
				said = err.Error()
			}
			if !slices.Equal(numbers, test.found) || !strings.Contains(said, test.says) || test.says == "" && said != "" {
				t.Errorf("got %v and %q, want %v and %q", numbers, said, test.found, test.says)
			}
		})
	}
}

func TestARestoreTakesPeopleFromBeforeALossAndTheDirectoryFromAfter(t *testing.T) {
	dir, err := Parse(t.TempDir())
	must(t, err)
	s := newBackupFolder(t, dir, []state{{time: 1, people: [2]uint64{5, 5}}, {time: 2, people: [2]uint64{5, 3}, restarts: 1, lineage: 1, loss: true}})
	var files []*backup.Archive
	for _, at := range s.files {
		a, err := at.skim(t.Context())
		must(t, err)
		files = append(files, a)
	}
	set, err := backup.NewSet(files)
	must(t, err)
	if set.People != files[0] || set.Files[0] != files[1] || !strings.Contains(fmt.Sprint(set.Warnings), "time in its plan") {
		t.Errorf("the people come from %s, and the directory from %s: %q", set.People.Name, set.Files[0].Name, set.Warnings)
	}
}

func TestARenamedBackupIsRestoredAndNeverDeleted(t *testing.T) {
	dir, err := Parse(t.TempDir())
	must(t, err)
	s := newBackupFolder(t, dir, []state{{time: 1}, {time: 2}})
	renamed := dir.String() + "a-latest.tar"
	must(t, os.Rename(s.files[1].String(), renamed))
	must(t, os.WriteFile(dir.String()+"notes.tar", nil, 0o600))
	if found, err := dir.Newest(t.Context(), func(text string) { t.Error(text) }); err != nil || fmt.Sprint(found) != "["+renamed+"]" {
		t.Errorf("got %v, %v", found, err)
	}
	s.add(state{time: 3})
	if p := s.prune(2, 1); len(p.Deleted) != 1 || p.Deleted[0] != s.files[0].String() {
		t.Errorf("got %+v", p)
	}
}

func TestAShellPatternForAWholeFolderMayIncludeTheAuditLogs(t *testing.T) {
	dir := t.TempDir()
	at, err := ParseFolder(dir)
	must(t, err)
	newBackupFolder(t, at, []state{{time: 1}})
	must(t, os.Mkdir(filepath.Join(dir, "audit-0123abcd"), 0o700))
	args, err := filepath.Glob(dir + "/*")
	must(t, err)
	if got, _, err := Sources(t.Context(), args, "", time.Time{}, nil, func(string) {}); err != nil || len(got) != 1 {
		t.Errorf("got %d backups of %v, %v, want 1", len(got), args, err)
	}
}
