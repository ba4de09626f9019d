package audit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// IndexConfig configures an [Index].
type IndexConfig struct {
	Dir      string               // holds the index alone
	Key      func() (AEAD, error) // returns a new cipher
	Replaced []Replacement
	// Room returns how many bytes the index may grow by. If that is negative, the index shrinks.
	Room func() int64
	// Yield is called about once a millisecond while the index is built.
	Yield func()
	// SectionBytes is the length of a section. The default of 16 MiB takes a search 0.1 s without its index.
	SectionBytes int64
}

// Index lets a search for a person or a short time skip most of a log. It is derived from the log, and can be deleted at any time.
// Searches may use it concurrently, and one goroutine calls Update.
type Index struct {
	cfg        IndexConfig
	compressed sync.Map // see [FileSet.compressed]

	built      map[string]builtSection // by name: the files that Update has written or checked
	sinceYield int                     // bytes
}

type builtSection struct {
	source source
	final  bool
}

// ErrNoRoom says that a section of the log has no index, because the disk is nearly full.
var ErrNoRoom = errors.New("the disk is nearly full")

// NewIndex returns an index. It does not touch the disk.
func NewIndex(cfg IndexConfig) *Index {
	cfg.SectionBytes = cmp.Or(cfg.SectionBytes, 16<<20)
	return &Index{cfg: cfg, built: map[string]builtSection{}}
}

// sectionName names the index of a section after the first entry of its file, so a rename of that file changes nothing.
func sectionName(v *logFile, number int) string { return fmt.Sprintf("%s.%d", v.id(), number) }

var sectionNames = regexp.MustCompile(`^[0-9a-f]{32}r?z?\.\d+$`)

// sections returns the number of sections of a plain file.
func (x *Index) sections(v *logFile) int {
	return int((v.size + x.cfg.SectionBytes - 1) / x.cfg.SectionBytes)
}

// use calls read with the index of a section, and reports whether that succeeded. It deletes an index that is damaged
// or does not fit the file, so that Update builds it again.
func (x *Index) use(aead AEAD, f *os.File, v *logFile, number int, read func(*indexReader) error) bool {
	name := sectionName(v, number)
	file, err := os.OpenFile(filepath.Join(x.cfg.Dir, name), os.O_RDONLY|syscall.O_NONBLOCK, 0) // a pipe must not block
	if err != nil {
		return false
	}
	defer file.Close()
	r, err := newIndexReader(file, aead, name)
	if err != nil || r.Source != sourceOf(f, v, &r.section) || read(r) != nil {
		_ = os.Remove(file.Name()) // if it stays, the next search rejects it too
		return false
	}
	return true
}

// Update indexes each [section] of the logs that is no longer written to, newest first. It also deletes the index of
// the files that are gone.
func (x *Index) Update(ctx context.Context, logs []FileSet) error {
	u := &indexUpdate{Index: x, stored: map[string]bool{}}
	defer func() {
		if u.aead != nil {
			u.aead.Destroy()
		}
	}()
	entries, _ := os.ReadDir(x.cfg.Dir) // on an error, the first write fails too
	for _, entry := range entries {
		u.stored[entry.Name()] = sectionNames.MatchString(entry.Name())
	}
	lists := make([][]logFile, len(logs))
	for i := range logs {
		lists[i], _ = x.cached(logs[i]).listFiles(ctx) // searches report the faults
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	firstErr := u.prune(slices.Concat(lists...))
	for i, list := range lists {
		for _, v := range slices.Backward(list) {
			err := u.file(ctx, x.cached(logs[i]), &v) // a failure does not stop the other files
			if firstErr == nil {
				firstErr = err
			}
		}
	}
	return firstErr
}

func (x *Index) cached(files FileSet) FileSet {
	files.compressed = &x.compressed
	return files
}

// indexUpdate is the state of one call of Update.
type indexUpdate struct {
	*Index
	stored map[string]bool // the names in the folder
	aead   AEAD            // nil until it is needed
	writer *indexWriter    // likewise
	failed error           // no more can be written
}

// prune deletes the index of files that are gone, and more while room is lacking: a full disk would stop the log.
func (u *indexUpdate) prune(files []logFile) (firstErr error) {
	ids := map[string]bool{}
	for _, v := range files {
		ids[v.id()] = true
	}
	full := true
	for name, ours := range u.stored {
		full = full && u.cfg.Room() < 0
		logExists := ids[strings.TrimSuffix(name, filepath.Ext(name))]
		if ours && (full || !logExists) {
			delete(u.stored, name)
			err := os.RemoveAll(filepath.Join(u.cfg.Dir, name))
			if firstErr == nil {
				firstErr = err
			}
		}
	}
	for name := range u.built {
		if !u.stored[name] {
			delete(u.built, name)
		}
	}
	for path := range u.compressed.Range {
		if _, err := os.Stat(path.(string)); errors.Is(err, fs.ErrNotExist) {
			u.compressed.Delete(path)
		}
	}
	return firstErr
}

// file indexes each [section] of a file that has no index yet. It skips the last section of a plain file if that is
// still growing, or is tiny.
func (u *indexUpdate) file(ctx context.Context, files FileSet, v *logFile) error {
	const smallest = 64 // a smaller fraction of a section is not worth an index
	if !v.plain {
		for n := 0; u.has(ctx, files, v, n); n++ {
			if u.built[sectionName(v, n)].final {
				return nil
			}
		}
		return u.build(ctx, files, v, 0)
	}
	n := u.sections(v) - 1
	if v.name == files.Live || v.size-int64(n)*u.cfg.SectionBytes < u.cfg.SectionBytes/smallest {
		n--
	}
	for ; n >= 0; n-- {
		if !u.has(ctx, files, v, n) {
			if err := u.build(ctx, files, v, n); err != nil {
				return err
			}
		}
	}
	return nil
}

// open opens a file of the log, and derives the key.
func (u *indexUpdate) open(ctx context.Context, files FileSet, v *logFile) (*os.File, error) {
	if u.aead == nil {
		aead, err := u.cfg.Key()
		if err != nil {
			return nil, err
		}
		u.aead = aead
	}
	return files.reopen(ctx, v.name, v.id())
}

// has reports whether a section has its index. It checks each index once after the node's start.
func (u *indexUpdate) has(ctx context.Context, files FileSet, v *logFile, number int) bool {
	name := sectionName(v, number)
	if b, known := u.built[name]; known {
		hasGrown := b.source.AtEOF && b.source.End < v.size
		return !hasGrown
	}
	if !u.stored[name] || ctx.Err() != nil {
		return false
	}
	f, err := u.open(ctx, files, v)
	if err != nil {
		return false
	}
	defer f.Close()
	return u.use(u.aead, f, v, number, func(r *indexReader) error {
		u.built[name] = builtSection{r.Source, r.Final}
		return nil
	})
}

// build indexes one section of a plain file, or all sections of a compressed one.
func (u *indexUpdate) build(ctx context.Context, files FileSet, v *logFile, number int) error {
	if err := u.mayWrite(ctx); err != nil {
		return err
	}
	f, err := u.open(ctx, files, v)
	if err != nil {
		return err
	}
	defer f.Close()
	if u.writer == nil {
		u.writer = newIndexWriter(u.cfg.Replaced)
	}
	r, err := readSections(f, v.plain, number, u.cfg.SectionBytes)
	for ; err == nil; err = u.mayWrite(ctx) {
		name := sectionName(v, r.number)
		u.writer.reset()
		p := r.summarize(ctx, func(covered []byte, head Head, at time.Time) {
			u.writer.add(covered, head, at)
			u.yield(len(covered))
		})
		s := indexSummary{section: p, Source: sourceOf(f, v, &p)}
		if err := ctx.Err(); err != nil {
			return err
		}
		u.failed = u.write(name, func(file io.Writer) error { return u.writer.encode(file, u.aead, name, s, u.yield) })
		if u.failed != nil {
			return u.failed
		}
		u.built[name] = builtSection{s.Source, p.Final}
		if v.plain || p.Final {
			return nil
		}
	}
	return err
}

// mayWrite returns the reason why no further section can be indexed. If there is none, it creates the index's folder.
func (u *indexUpdate) mayWrite(ctx context.Context) error {
	if u.cfg.Room() < 4*u.cfg.SectionBytes { // well above the point at which prune deletes
		return ErrNoRoom
	}
	if u.failed != nil {
		return u.failed
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	return os.MkdirAll(u.cfg.Dir, 0o700)
}

// write stores the index of a section. The sync keeps its pages from piling up in front of the log's own syncs.
func (x *Index) write(name string, encode func(io.Writer) error) error {
	path := filepath.Join(x.cfg.Dir, "incomplete")
	_ = os.Remove(path) // left by a crash
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	err = encode(f)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return os.Rename(path, filepath.Join(x.cfg.Dir, name))
}

func (x *Index) yield(bytes int) {
	x.sinceYield += bytes
	if x.sinceYield >= 64<<10 {
		x.sinceYield = 0
		x.cfg.Yield()
	}
}
