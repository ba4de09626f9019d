package backups

import (
	"context"
	"io"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"cloakroom/cluster/disk"
	"cloakroom/node/audit"
)

// A restore can have several copies of one audit file: from a backup, from the pieces, and in the node's own log. It
// deletes a copy only if another has all its entries. The length proves nothing, because an older state of the file may
// have grown since, or somebody may have edited it.

// dropSecondCopies deletes each written file whose entries are all in a longer one. It goes on after a failure, and
// returns the first.
func (w *logWriter) dropSecondCopies(ctx context.Context) error {
	var failures []error
	for _, dir := range w.folders() {
		files := audit.FileSet{Dir: dir}
		longest, _ := files.Files(ctx) // after an error, all files stay
		for _, name := range w.namesIn(dir) {
			handle := files.Handle(name)
			if !slices.Contains(longest, handle) && hasCopy(ctx, files, longest, dir, handle) {
				failures = append(failures, w.remove(dir, name))
			}
		}
	}
	return firstError(failures)
}

// splitForks removes the common entries from the later one of two copies that fork. A log's reader takes only the
// longest of the files that begin with the same entry.
func (w *logWriter) splitForks() error {
	for _, dir := range w.folders() {
		first := map[string]string{} // the path of the earliest copy, by its first entry
		for _, name := range w.namesIn(dir) {
			id, _, _ := strings.Cut(audit.FileSet{Dir: dir}.Handle(name), ":")
			path := filepath.Join(dir, name)
			other, seen := first[id]
			if compressed := strings.HasSuffix(id, "z"); id == "" || compressed || !seen {
				first[id] = path
				continue
			}
			later, offset, err := audit.FindFork(other, path)
			if err == nil && later != "" {
				err = cutStart(later, offset)
			}
			if err != nil {
				return err
			}
			if later == other {
				first[id] = path
			}
		}
	}
	return nil
}

// cutStart removes the first n bytes of a file.
func cutStart(path string, n int64) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	return disk.ReplaceBy(disk.OS(), path, func(rest io.Writer) error {
		_, err := io.Copy(rest, io.NewSectionReader(file, n, math.MaxInt64-n))
		return err
	})
}

// dropSurvivors deletes the written files whose entries have survived in the node's own log, newest first. It stops at
// the first that has not, because that file needs the earlier ones to be complete.
func (w *logWriter) dropSurvivors(ctx context.Context, own audit.FileSet) error {
	survivors, _ := own.Files(ctx) // the log may go to a pipe
	for _, dir := range w.folders() {
		restored, _ := audit.FileSet{Dir: dir}.Files(ctx) // after an error, all files stay
		for _, handle := range slices.Backward(restored) {
			_, name, _ := strings.Cut(handle, ":")
			if !w.written[filepath.Join(dir, name)] { // it was on this disk before
				continue
			}
			if !hasCopy(ctx, own, survivors, dir, handle) {
				break
			}
			if err := w.remove(dir, name); err != nil {
				return err
			}
		}
	}
	return nil
}

// hasCopy reports whether one of the candidates in files has every entry of the file in dir with that handle.
func hasCopy(ctx context.Context, files audit.FileSet, candidates []string, dir, handle string) bool {
	_, name, _ := strings.Cut(handle, ":")
	return slices.ContainsFunc(candidates, func(other string) bool {
		sameStart := audit.CopyName(other) == audit.CopyName(handle)
		return sameStart && files.HasEntriesOf(ctx, other, filepath.Join(dir, name))
	})
}

// remove deletes a written file, and its folder if that is empty then.
func (w *logWriter) remove(dir, name string) error {
	path := filepath.Join(dir, name)
	delete(w.written, path)
	err := os.Remove(path)
	_ = os.Remove(dir)
	return err
}

// folders returns the folders of the written files.
func (w *logWriter) folders() []string {
	dirs := map[string]bool{}
	for path := range w.written {
		dirs[filepath.Dir(path)] = true
	}
	return slices.Sorted(maps.Keys(dirs))
}

// namesIn returns the sorted names of the written files in a folder.
func (w *logWriter) namesIn(dir string) (names []string) {
	for path := range w.written {
		if filepath.Dir(path) == dir {
			names = append(names, filepath.Base(path))
		}
	}
	slices.Sort(names)
	return names
}
