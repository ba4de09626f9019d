package wal

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"cloakroom/cluster/disk/disktest"
)

// step is one call that a replica makes to its store, and the expected content after it.
type step struct {
	name  string
	act   func(*Store) error // nil: the process is killed, and the store opened again
	after held
}

// terms returns n copies of a term.
func terms(n int, term uint64) (all []uint64) {
	for range n {
		all = append(all, term)
	}
	return all
}

// history returns a short script with one of everything: entries, a full segment, a vote, a truncation, a snapshot, a compaction, and
// a snapshot from another replica.
func history(t *testing.T) []step {
	h := held{first: 1, term: 1}
	var steps []step
	add := func(name string, act func(*Store) error, change func(*held)) {
		change(&h)
		steps = append(steps, step{name, act, h})
	}
	store := func(first, last, term uint64) {
		add(fmt.Sprintf("store %d to %d", first, last), func(s *Store) error {
			_, there := s.log.span() // after a fault, some of them may be stored already
			return s.StoreLogs(entries(max(first, there+1), last, term))
		}, func(h *held) { h.logs = append(h.logs[:len(h.logs):len(h.logs)], terms(int(last-first+1), term)...) })
	}
	same := func(*held) {}
	add("term", func(s *Store) error { return s.SetUint64([]byte(keyTerm), 1) }, same)
	store(1, 5, 1)
	store(6, 30, 1)
	add("mark", func(s *Store) error { return s.mark.flush() }, same)
	add("new term", func(s *Store) error { return s.SetUint64([]byte(keyTerm), 2) }, func(h *held) { h.term = 2 })
	add("vote", func(s *Store) error {
		return errors.Join(s.SetUint64([]byte(keyVoteTerm), 2), s.Set([]byte(keyCandidate), []byte("addr-3")))
	}, func(h *held) { h.vote = "2 addr-3" })
	add("cut back", func(s *Store) error { return s.DeleteRange(25, 30) }, func(h *held) { h.logs = h.logs[:24] })
	store(25, 27, 2)
	add("snapshot", func(s *Store) error { return snap(t, s, 20, 1) }, func(h *held) { h.snap = Snapshot{20, 1} })
	add("cut the front", func(s *Store) error { return s.DeleteRange(1, 10) }, func(h *held) { h.first, h.logs = 11, h.logs[10:] })
	store(28, 45, 2)
	add("killed", nil, same)
	add("cut the front again", func(s *Store) error { return s.DeleteRange(11, 20) }, func(h *held) { h.first, h.logs = 21, h.logs[10:] })
	add("mark again", func(s *Store) error { return s.mark.flush() }, same)
	add("snapshot from elsewhere", func(s *Store) error { return snap(t, s, 60, 2) }, func(h *held) { h.snap = Snapshot{60, 2} })
	add("empty", func(s *Store) error {
		first, last := s.log.span()
		return s.DeleteRange(first, last)
	}, func(h *held) { h.first, h.logs = 61, nil })
	add("another one", func(s *Store) error { return snap(t, s, 70, 2) }, func(h *held) { h.first, h.snap = 71, Snapshot{70, 2} })
	store(71, 74, 2)
	store(75, 90, 2)
	return steps
}

// fault is an error at one disk operation, or at all operations from then on until space is freed.
type fault struct {
	at    int
	err   error
	lasts bool
}

func (f fault) String() string {
	if f.lasts {
		return fmt.Sprintf("%v from operation %d on", f.err, f.at)
	}
	return fmt.Sprintf("%v at operation %d", f.err, f.at)
}

// inject injects the fault into a disk. met reports whether the fault has occurred.
func (f fault) inject(fsys *disktest.FS) (met func() bool) {
	n, hit := 0, false
	fsys.Before(func(op disktest.Op) error {
		if op.Kind == disktest.Read {
			return nil
		}
		n++
		if n-1 != f.at && (!f.lasts || n <= f.at) {
			return nil
		}
		hit = true
		if op.Kind == disktest.Write && len(op.Data) > 8 && f.at%2 == 0 {
			return disktest.Short{N: len(op.Data) / 2, Err: f.err}
		}
		return f.err
	})
	return func() bool { return hit }
}

// faultRun runs a history with injected faults.
type faultRun struct {
	t      *testing.T
	steps  []step
	signer Signer
	signed bool // from the beginning
}

func (o *faultRun) config(fsys *disktest.FS) Config {
	conf := config(fsys)
	conf.Sign, conf.Signed = o.signer, o.signed
	return conf
}

// found opens the folder as a node does, or creates it.
func (o *faultRun) found(fsys *disktest.FS) (*Store, error) {
	if _, _, err := Inspect(fsys, testDir); errors.Is(err, ErrNone) {
		return Create(o.config(fsys))
	} else if err != nil {
		return nil, err
	}
	return Open(o.config(fsys))
}

// runWithFault runs the history with a fault, and reacts as a replica does: it retries after a full disk, and reopens the store after any
// other error. It returns any failed check, and whether the fault occurred at all.
func (o *faultRun) runWithFault(f fault) (met bool, err error) {
	fsys := newFS(o.t)
	struck := f.inject(fsys)
	s, err := o.found(fsys)
	for tries := 0; err != nil; tries++ {
		if errors.Is(err, ErrDamaged) || tries == 2 {
			return true, fmt.Errorf("make: %w", err)
		}
		fsys.Before(nil)
		s, err = o.found(fsys)
	}
	defer func() { s.Close() }()
	before := held{first: 1}
	for _, step := range o.steps {
		for tries := 0; step.act != nil; tries++ {
			err := step.act(s)
			if err == nil {
				break
			}
			if tries == 2 || s.Retired() != nil {
				return true, fmt.Errorf("%s: given up: %w", step.name, err)
			}
			if errors.Is(err, syscall.ENOSPC) {
				fsys.Before(nil)
				continue
			}
			done, err := o.reopened(&s, fsys, before, step.after)
			if err != nil {
				return true, fmt.Errorf("%s: %w", step.name, err)
			}
			if done {
				break
			}
		}
		if step.act == nil {
			s.mark.halt()
			s.closeFiles()
			if _, err := o.reopened(&s, fsys, before, step.after); err != nil {
				return true, fmt.Errorf("%s: %w", step.name, err)
			}
		}
		before = step.after
	}
	fsys.Before(nil)
	for name, disk := range map[string]*disktest.FS{"killed": fsys.Clone(), "after a power cut": fsys.Crash(len(fsys.Ops()), disktest.Nothing())} {
		if err := o.holds(disk, before, before); err != nil {
			return true, fmt.Errorf("in the end, %s: %w", name, err)
		}
	}
	return struck(), nil
}

// reopened closes a store and reopens it, first while the fault lasts. It reports whether the step had taken effect.
func (o *faultRun) reopened(s **Store, fsys *disktest.FS, before, after held) (done bool, err error) {
	(*s).Close()
	next, err := Open(o.config(fsys))
	if errors.Is(err, ErrDamaged) || errors.Is(err, ErrNone) {
		return false, fmt.Errorf("opened while the fault lasts: %w", err)
	}
	if err != nil {
		fsys.Before(nil)
		next, err = Open(o.config(fsys))
	}
	if err != nil {
		return false, fmt.Errorf("opened again: %w", err)
	}
	*s = next
	logs := replay(o.t, next)
	if err := fits(next, logs, before, after); err != nil {
		return false, fmt.Errorf("opened again: %w", err)
	}
	// The replica has seen what Open found, so that must survive a power cut.
	if err := o.holds(fsys.Crash(len(fsys.Ops()), disktest.Nothing()), before, after); err != nil {
		return false, fmt.Errorf("opened again, and then a power cut: %w", err)
	}
	return fits(next, logs, after, after) == nil, nil
}

// holds opens a disk, and compares its content with the expected one.
func (o *faultRun) holds(fsys *disktest.FS, before, after held) error {
	s, err := Open(o.config(fsys))
	if err != nil {
		return err
	}
	defer s.Close()
	return fits(s, replay(o.t, s), before, after)
}

// Each disk operation fails in turn, once or until space is freed. All acknowledged data survives, even a power cut, and the replica
// keeps its identity. FAULTS=all tries every error at each operation, in both modes, and also signs the folder earlier.
func TestAcknowledgedDataSurvivesAFaultAtEveryDiskOperation(t *testing.T) {
	steps, all := history(t), os.Getenv("FAULTS") == "all"
	signed := func(at int) []step {
		return slices.Insert(slices.Clone(steps), at, step{"sign", (*Store).Sign, steps[at-1].after})
	}
	runs := map[string]*faultRun{
		"signed from the beginning": {steps: steps, signer: signAs(1), signed: true},
		"signed in the end":         {steps: signed(len(steps)), signer: signAs(1)},
	}
	if all {
		runs["signed while used"] = &faultRun{steps: signed(10), signer: signAs(1)}
	}
	for name, o := range runs {
		t.Run(name, func(t *testing.T) {
			o.t = t
			faults, at := 0, 0
			for met := true; met; at++ {
				met = false
				for _, f := range faultsAt(at, all) {
					hit, err := o.runWithFault(f)
					if err != nil {
						t.Errorf("%v: %v", f, err)
					}
					met = met || hit
					faults++
				}
			}
			t.Logf("%d faults at %d operations", faults, at-1)
		})
	}
}

// faultsAt are the faults to try at an operation.
func faultsAt(at int, all bool) (faults []fault) {
	kinds := []error{syscall.ENOSPC, syscall.EIO, syscall.EDQUOT, syscall.EROFS}
	if !all {
		return []fault{{at, kinds[at%len(kinds)], at/len(kinds)%2 == 0}}
	}
	for _, err := range kinds {
		faults = append(faults, fault{at, err, false}, fault{at, err, true})
	}
	return faults
}

// On some file systems, removing a file needs free space. A file that could not be removed is removed later, before its successors,
// because a gap in the log would count as damage.
func TestAFailedSegmentRemovalLeavesNoGapInTheLogAndIsRetried(t *testing.T) {
	fsys := newFS(t)
	s := made(t, fsys)
	stays := func(suffix string) {
		fsys.Before(func(op disktest.Op) error {
			if op.Kind == disktest.Remove && strings.HasSuffix(op.Path, suffix) {
				return syscall.ENOSPC
			}
			return nil
		})
	}
	stays(segmentSuffix)
	must(t, s.StoreLogs(entries(5, 9, 1))) // the first file was for entry 1
	fsys.Before(nil)
	for index := uint64(10); index <= 60; index++ {
		must(t, s.StoreLogs(entries(index, index, 1)))
	}
	must(t, snap(t, s, 55, 1))
	stays(segmentSuffix)
	must(t, s.DeleteRange(5, 30))
	stays("2" + segmentSuffix)
	must(t, s.DeleteRange(31, 50))
	for _, disk := range []*disktest.FS{fsys.Clone(), fsys.Crash(len(fsys.Ops()), disktest.Nothing())} {
		again := opened(t, disk)
		if logs := replay(t, again); len(logs) == 0 || logs[len(logs)-1].Index != 60 || logs[0].Index > 51 {
			t.Errorf("it holds %s", span(logs))
		}
		must(t, again.Close())
	}
	fsys.Before(nil)
	must(t, s.DeleteRange(51, 55))
	must(t, s.Close())
	if len(s.log.toRemove) > 0 {
		t.Errorf("%d files are left", len(s.log.toRemove))
	}
}

// A disk writes whole blocks. A failed write may destroy acknowledged data in the same block, although the page cache still has it.
func TestTheBlockOfAFailedWriteIsWrittenAgain(t *testing.T) {
	for _, many := range []uint64{3, 30} { // in the block of the header, and in a later one
		fsys := newFS(t)
		conf := config(fsys)
		conf.SegmentSize = 16 << 10
		s, err := Create(conf)
		must(t, err)
		must(t, s.StoreLogs(entries(1, many, 1)))
		must(t, s.mark.flush())
		name, at := s.log.live[0].name, s.log.live[0].used()
		failing(fsys, disktest.Sync, syscall.EIO)
		if err := s.StoreLogs(entries(many+1, many+1, 1)); err == nil {
			t.Fatal("stored")
		}
		fsys.Before(nil)
		s.Close()
		must(t, opened(t, fsys).Close())
		if _, err := fsys.Stat(name); err == nil { // the file is gone if it was rewritten completely
			fsys.Poke(name, int64(at&^(blockSize-1)), make([]byte, blockSize))
		}
		s = opened(t, fsys)
		if got, want := span(replay(t, s)), fmt.Sprintf("1-%d, terms [1]", many+1); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		must(t, s.Close())
	}
}
