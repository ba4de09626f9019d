// Package backupstore keeps backups in a folder or in an S3 bucket, behind one interface. It names the backups
// in a folder, so that it can find the newest and delete the oldest.
package backupstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"cloakroom/cmd/internal/backupload"
	"cloakroom/internal/backup"
	"cloakroom/internal/wholefile"
)

// store is a folder, or a prefix in a bucket.
type store interface {
	// create stores the output of write under name, but only if write succeeds. It never replaces a file.
	create(ctx context.Context, name string, write func(io.Writer) error) error
	open(ctx context.Context, name string) (io.ReadSeekCloser, error)
	list(ctx context.Context) ([]string, error)
	sizes(ctx context.Context) (map[string]int64, error) // of the files that list returns
	remove(ctx context.Context, name string) error
}

// Location is a backup, or a folder of backups.
type Location struct {
	store  store
	folder string // as it is printed, with its final separator
	name   string // "" for a folder

	// Cluster, if set, is a fingerprint.
	// If a folder has backups of that cluster, those of others are ignored for a restore.
	Cluster string
	// InUse means that the folder is known to have an ID or a backup.
	// Without them, writing and thinning fail with [ErrNotMounted].
	InUse bool
}

// Parse parses a path or an s3:// URL. It names a folder if it is one, or ends with a slash.
func Parse(text string) (Location, error) {
	if rest, ok := strings.CutPrefix(text, "s3://"); ok {
		return parseS3(rest, (&net.Dialer{Timeout: stallTimeout}).DialContext)
	}
	if text == "" || text == "-" || strings.Contains(text, "://") {
		return Location{}, errors.New("want a file, a folder, or s3://BUCKET/PREFIX/")
	}
	switch info, err := os.Stat(text); {
	case err == nil && info.IsDir() && !os.IsPathSeparator(text[len(text)-1]):
		text += string(filepath.Separator)
	case err == nil && !info.IsDir() && !info.Mode().IsRegular():
		return Location{}, fmt.Errorf("%s is a pipe or a device, and cannot be read twice: "+
			"name a file or a folder", text)
	}
	dir, name := filepath.Split(text)
	return Location{store: folder(dir), folder: dir, name: name}, nil
}

func (l Location) String() string { return l.folder + l.name }

// IsFolder reports whether l holds backups, instead of being one.
func (l Location) IsFolder() bool { return l.name == "" }

// Create stores the output of write at l, but only if write succeeds. It never replaces a file.
func (l Location) Create(ctx context.Context, write func(io.Writer) error) error {
	return l.add(ctx, l.name, func() error { return l.store.create(ctx, l.name, write) })
}

// Open opens the backup.
func (l Location) Open(ctx context.Context) (io.ReadSeekCloser, error) {
	return l.store.open(ctx, l.name)
}

// Remove deletes the backup.
func (l Location) Remove(ctx context.Context) error { return l.store.remove(ctx, l.name) }

// For returns the location of a new backup: l itself, or a new name in the folder l.
func (l Location) For(h backup.Header) Location {
	if l.IsFolder() {
		l.name = backup.FileName(h)
	}
	return l
}

// urgentSuffix ends the name of a backup of the directory that a loop has saved by itself, and so may delete.
const urgentSuffix = "-auto.directory.tar"

func withoutUrgent(name string) string {
	return strings.Replace(name, urgentSuffix, ".directory.tar", 1)
}

// Urgent adds [urgentSuffix] to a result of [Location.For]. That marks a backup of the directory as one that `backup
// save --every` has saved by itself, and so may delete.
func (l Location) Urgent() Location {
	l.name = strings.TrimSuffix(l.name, ".directory.tar") + urgentSuffix
	return l
}

// entry is a backup in a folder.
type entry struct {
	Location
	usual   string          // the name that [Location.For] gives it, which sorts by time
	archive *backup.Archive // from [backup.Skim]
	fault   error           // why there is no archive
	expires bool            // it has a file with backup.ExpiresSuffix
}

// entries reads the backups in l's folder with [backup.Skim], the latest first. wanted selects them by the name that
// [Location.For] gives them. If renamed is set, entries also considers tar files with other names.
func (l Location) entries(ctx context.Context, renamed bool, wanted func(usual string) bool) (list []entry, err error) {
	all, err := l.store.list(ctx)
	if err != nil {
		return nil, err
	}
	return l.entriesOf(ctx, all, nil, renamed, wanted)
}

// entriesOf is [Location.entries] for a listing of the folder. known has archives that were skimmed before, by name.
// If it is not nil, a local folder's files count whatever their names end in.
func (l Location) entriesOf(
	ctx context.Context, all []string, known map[string]*backup.Archive, renamed bool, wanted func(usual string) bool,
) (list []entry, err error) {
	all = slices.Sorted(slices.Values(all))
	_, local := l.store.(folder)
	for _, name := range all {
		e := entry{Location: Location{store: l.store, folder: l.folder, name: name}}
		_, e.expires = slices.BinarySearch(all, name+backup.ExpiresSuffix)
		switch {
		case !renamed || backup.IsFileName(name):
			e.usual = name
		case strings.HasSuffix(name, urgentSuffix):
			e.usual = withoutUrgent(name)
		case strings.HasSuffix(name, ".tar"):
			e.usual, err = e.usualName(ctx)
			if errors.Is(err, fs.ErrPermission) && known != nil { // it must not stop the thinning
				e.fault = err
				list = append(list, e)
			} else if err != nil {
				return nil, fmt.Errorf("%s: %w", e, err)
			}
		case local && known != nil && !isMarker(name) && !wholefile.IsTemporary(name):
			// `backup save FILE` takes any name.
			e.usual, _ = e.usualName(ctx) // other programs' files may be unreadable
		default:
			continue
		}
		if !backup.IsFileName(e.usual) || !wanted(e.usual) {
			continue
		}
		e.archive = known[e.usual]
		if e.archive == nil || name != e.usual {
			e.archive, e.fault = e.skim(ctx)
		}
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if errors.Is(e.fault, errNoAnswer) {
			return nil, e.fault
		}
		if !errors.Is(e.fault, fs.ErrNotExist) { // otherwise another command has just deleted it
			list = append(list, e)
		}
	}
	slices.SortFunc(list, func(a, b entry) int { return strings.Compare(b.usual, a.usual) })
	return list, nil
}

// check reads every byte of the backup.
func (l Location) check(ctx context.Context) (*backup.Archive, error) {
	return l.readWith(ctx, func(r io.ReadSeeker) (*backup.Archive, error) { return backup.Read(r, nil) })
}

func (l Location) skim(ctx context.Context) (*backup.Archive, error) {
	return l.readWith(ctx, backup.Skim)
}

// readWith opens the backup, parses it with read, and names the archive after l.
func (l Location) readWith(
	ctx context.Context, read func(io.ReadSeeker) (*backup.Archive, error),
) (*backup.Archive, error) {
	file, err := l.Open(ctx)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	a, err := read(file)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", l, err)
	}
	a.Name = l.String()
	return a, nil
}

// usualName returns the name that the backup at l would get in a folder, or "" if l is no backup.
func (l Location) usualName(ctx context.Context) (string, error) {
	file, err := l.Open(ctx)
	if err != nil {
		return "", err
	}
	defer file.Close()
	start, err := io.ReadAll(io.LimitReader(file, backup.HeaderBytes))
	if err != nil {
		return "", err
	}
	h, err := backup.ReadHeader(start)
	if errors.Is(err, backup.ErrFormat) {
		return "", nil
	}
	return Location{}.For(h).name, err
}

// folder is a store in the file system. It is empty or ends with a separator.
type folder string

func (f folder) create(ctx context.Context, name string, write func(io.Writer) error) error {
	return backupload.Dir(f).Create(ctx, name, write)
}

func (f folder) open(ctx context.Context, name string) (io.ReadSeekCloser, error) {
	return backupload.Dir(f).Open(ctx, name)
}

func (f folder) list(ctx context.Context) ([]string, error) { return backupload.Dir(f).List(ctx) }

func (f folder) sizes(ctx context.Context) (map[string]int64, error) {
	names, err := f.list(ctx)
	sizes := map[string]int64{}
	for _, name := range names {
		sizes[name] = -1
		if info, err := os.Stat(string(f) + name); err == nil {
			sizes[name] = info.Size()
		}
	}
	return sizes, err
}

func (f folder) remove(_ context.Context, name string) error { return os.Remove(string(f) + name) }
