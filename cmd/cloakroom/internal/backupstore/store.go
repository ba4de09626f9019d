// Package backupstore keeps backups in a folder or in an S3 bucket, behind one interface. It names the backups
// in a folder, so that it can find the newest and delete the oldest.
package backupstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"cloakroom/cmd/cloakroom/internal/wholefile"
	"cloakroom/internal/backup"
	"cloakroom/node"
)

// store is a folder, or a prefix in a bucket.
type store interface {
	// create stores what write writes. Unless write succeeds, nothing gets the name. It replaces nothing.
	create(ctx context.Context, name string, write func(io.Writer) error) error
	open(ctx context.Context, name string) (io.ReadSeekCloser, error)
	list(ctx context.Context) ([]string, error)
	remove(ctx context.Context, name string) error
}

// Location is a backup, or a folder of backups.
type Location struct {
	store  store
	folder string // as it is printed, with its final separator
	name   string // "" for a folder
}

// Parse parses a path or an s3:// URL. It names a folder if it is one, or ends with a slash.
func Parse(text string) (Location, error) {
	if rest, ok := strings.CutPrefix(text, "s3://"); ok {
		return parseS3(rest)
	}
	if text == "" || text == "-" || strings.Contains(text, "://") {
		return Location{}, errors.New("want a file, a folder, or s3://BUCKET/PREFIX/")
	}
	switch info, err := os.Stat(text); {
	case err == nil && info.IsDir() && !os.IsPathSeparator(text[len(text)-1]):
		text += string(filepath.Separator)
	case err == nil && !info.IsDir() && !info.Mode().IsRegular():
		return Location{}, fmt.Errorf("%s is a pipe or a device, and cannot be read twice: name a file or a folder", text)
	}
	dir, name := filepath.Split(text)
	return Location{folder(dir), dir, name}, nil
}

func (l Location) String() string { return l.folder + l.name }

// IsFolder reports whether l holds backups, instead of being one.
func (l Location) IsFolder() bool { return l.name == "" }

// Create stores what write writes. Unless write succeeds, nothing gets the name. It replaces nothing.
func (l Location) Create(ctx context.Context, write func(io.Writer) error) error {
	return l.store.create(ctx, l.name, write)
}

// Open opens the backup.
func (l Location) Open(ctx context.Context) (io.ReadSeekCloser, error) {
	return l.store.open(ctx, l.name)
}

// Remove deletes the backup.
func (l Location) Remove(ctx context.Context) error { return l.store.remove(ctx, l.name) }

// names matches the name of a backup in a folder: its time, its origin and its kind. The origin is the start of
// the IDs of the cluster and of its lineage, so a drill never deletes the backups of the original.
var names = regexp.MustCompile(`^cloakroom-\d{8}T\d{6}\.\d{3}Z-([0-9a-f]{8}-[0-9a-f]{8})(\.directory)?\.tar$`)

// For returns the location of a new backup: l itself, or a new name in the folder l.
func (l Location) For(h backup.Header) Location {
	if l.IsFolder() {
		kind := ""
		if h.Shards == 0 {
			kind = ".directory"
		}
		l.name = fmt.Sprintf("cloakroom-%s-%x-%x%s.tar", time.UnixMilli(h.Created).UTC().Format("20060102T150405.000Z"), h.Cluster[:4], h.Lineage[:4], kind)
	}
	return l
}

// entry is a backup in a folder.
type entry struct {
	Location
	usual        string // the name that [Location.For] gives it, which sorts by time
	origin, kind string
}

// entries lists the backups in l's folder, the newest first. With renamed, it also reads the header of each
// other tar file, and lists those that are backups.
func (l Location) entries(ctx context.Context, renamed bool) (list []entry, err error) {
	all, err := l.store.list(ctx)
	for _, name := range all {
		at, usual := Location{l.store, l.folder, name}, name
		if renamed && strings.HasSuffix(name, ".tar") && !names.MatchString(name) {
			if usual, err = at.usualName(ctx); err != nil {
				return nil, fmt.Errorf("%s: %w", at, err)
			}
		}
		if parts := names.FindStringSubmatch(usual); parts != nil {
			list = append(list, entry{at, usual, parts[1], parts[2]})
		}
	}
	slices.SortFunc(list, func(a, b entry) int { return strings.Compare(b.usual, a.usual) })
	return list, err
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

// Prune deletes the oldest backups of l's origin and kind in its folder, until keep are left. l always stays.
// foreign counts the backups of other origins, which it leaves alone.
func (l Location) Prune(ctx context.Context, keep int) (removed []string, foreign int, err error) {
	list, err := l.entries(ctx, false) // somebody who renames a backup wants to keep it
	if err != nil {
		return nil, 0, err
	}
	own := names.FindStringSubmatch(l.name)
	for _, e := range list {
		switch {
		case e.origin != own[1]:
			foreign++
		case e.kind != own[2] || e.name == l.name:
		case keep > 1:
			keep--
		default:
			if err := e.Remove(ctx); err != nil {
				return removed, foreign, err
			}
			removed = append(removed, e.String())
		}
	}
	return removed, foreign, nil
}

// Newest returns the backups that l stands for. For a folder those are the newest backup with shards, and the
// newest of the directory alone if that is newer.
func (l Location) Newest(ctx context.Context) (found []Location, err error) {
	if !l.IsFolder() {
		return []Location{l}, nil
	}
	list, err := l.entries(ctx, true)
	switch {
	case err != nil:
		return nil, err
	case len(list) == 0:
		return nil, fmt.Errorf("%s holds no backup whose name ends in .tar: name the file itself", l)
	}
	found = []Location{list[0].Location}
	if at := slices.IndexFunc(list, func(e entry) bool { return e.kind == "" && e.origin == list[0].origin }); at > 0 {
		found = append(found, list[at].Location)
	}
	if slices.ContainsFunc(list, func(e entry) bool { return e.origin != list[0].origin }) {
		return nil, fmt.Errorf("%s holds backups of several clusters, or from before and after a recovery: name the files; the newest of one cluster are %s", l, found)
	}
	return found, nil
}

// Sources returns the backups that the arguments of a restore name. stdin is the backup "-".
func Sources(ctx context.Context, args []string, stdin io.Reader) (sources []node.BackupSource, _ error) {
	for _, arg := range args {
		if arg == "-" {
			sources = append(sources, node.BackupSource{Name: "standard input", Open: func() (io.ReadCloser, error) { return io.NopCloser(stdin), nil }})
			continue
		}
		l, err := Parse(arg)
		if err != nil {
			return nil, err
		}
		found, err := l.Newest(ctx)
		if err != nil {
			return nil, err
		}
		for _, l := range found {
			sources = append(sources, node.BackupSource{Name: l.String(), Open: func() (io.ReadCloser, error) { return l.Open(ctx) }})
		}
	}
	return sources, nil
}

// folder is a store in the file system. It is empty or ends with a separator.
type folder string

func (f folder) create(_ context.Context, name string, write func(io.Writer) error) error {
	file, err := wholefile.Create(string(f) + name)
	if err != nil {
		return err
	}
	defer file.Discard()
	if file.IsStream() {
		return fmt.Errorf("%s cannot be read back: name a file or a folder", string(f)+name)
	}
	if err := write(file); err != nil {
		return err
	}
	return file.Commit()
}

func (f folder) open(_ context.Context, name string) (io.ReadSeekCloser, error) {
	return os.Open(string(f) + name)
}

func (f folder) list(context.Context) (names []string, err error) {
	entries, err := os.ReadDir(string(f) + ".")
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names, err
}

func (f folder) remove(_ context.Context, name string) error { return os.Remove(string(f) + name) }
