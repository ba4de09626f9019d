// Package backupstore keeps backups in a folder or in an S3 bucket, behind one interface. It names the backups
// in a folder, so that it can find the newest and delete the oldest.
package backupstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"cloakroom/internal/backup"
	"cloakroom/internal/wholefile"
	"cloakroom/node"
)

// store is a folder, or a prefix in a bucket.
type store interface {
	// create stores the output of write under name, but only if write succeeds. It never replaces a file.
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
		return parseS3(rest, (&net.Dialer{Timeout: stallTimeout}).DialContext)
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

// Create stores the output of write at l, but only if write succeeds. It never replaces a file.
func (l Location) Create(ctx context.Context, write func(io.Writer) error) error {
	return l.store.create(ctx, l.name, write)
}

// Open opens the backup.
func (l Location) Open(ctx context.Context) (io.ReadSeekCloser, error) {
	return l.store.open(ctx, l.name)
}

// Remove deletes the backup.
func (l Location) Remove(ctx context.Context) error { return l.store.remove(ctx, l.name) }

// names matches the name of a backup in a folder: its time, the start of the IDs of the cluster and of its lineage,
// and its kind.
var names = regexp.MustCompile(`^cloakroom-\d{8}T\d{6}\.\d{3}Z-[0-9a-f]{8}-[0-9a-f]{8}(\.directory)?\.tar$`)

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
	usual   string          // the name that [Location.For] gives it, which sorts by time
	archive *backup.Archive // from [backup.Skim]
	fault   error           // why there is no archive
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
func (l Location) entriesOf(ctx context.Context, all []string, known map[string]*backup.Archive, renamed bool, wanted func(usual string) bool) (list []entry, err error) {
	for _, name := range all {
		e := entry{Location: Location{l.store, l.folder, name}, usual: name}
		if renamed && strings.HasSuffix(name, ".tar") && !names.MatchString(name) {
			if e.usual, err = e.usualName(ctx); err != nil {
				return nil, fmt.Errorf("%s: %w", e, err)
			}
		}
		if !names.MatchString(e.usual) || !wanted(e.usual) {
			continue
		}
		e.archive = known[e.usual]
		if e.archive == nil || name != e.usual {
			e.archive, e.fault = e.skim(ctx)
		}
		if errors.Is(e.fault, errNoAnswer) || ctx.Err() != nil {
			return nil, cmp.Or(ctx.Err(), e.fault)
		}
		if !errors.Is(e.fault, fs.ErrNotExist) { // otherwise another command has just deleted it
			list = append(list, e)
		}
	}
	slices.SortFunc(list, func(a, b entry) int { return strings.Compare(b.usual, a.usual) })
	return list, nil
}

func (l Location) skim(ctx context.Context) (*backup.Archive, error) {
	file, err := l.Open(ctx)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	a, err := backup.Skim(file)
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

// Pruned is the result of [Location.Prune].
type Pruned struct {
	Deleted   []string `json:"deleted,omitempty"`
	Versioned bool     `json:"versioned,omitempty"` // the bucket keeps what was deleted
	// Foreign counts the backups of another cluster, or from before a loss, a recovery or a restore.
	Foreign int      `json:"foreign,omitempty"`
	Spared  []string `json:"spared,omitempty"` // the other backups that were not counted, each with the reason
}

// Prune deletes the backups that the backup own, stored at l, supersedes, except for the newest keep-1. It neither counts
// nor deletes a backup that may hold something that own lacks. Concurrent commands therefore never delete the newest backup.
func (l Location) Prune(ctx context.Context, own *backup.Archive, keep int) (p Pruned, err error) {
	kind := names.FindStringSubmatch(l.name)[1]
	// Somebody who renames a backup wants to keep it.
	list, err := l.entries(ctx, false, func(name string) bool { return name != l.name && names.FindStringSubmatch(name)[1] == kind })
	for _, e := range list {
		switch a := e.archive; {
		case e.fault != nil:
			p.Spared = append(p.Spared, e.fault.Error())
		case !own.SameHistory(a):
			p.Foreign++
		case e.name > l.name || a.Began > own.Began || a.Index > own.Index:
			p.Spared = append(p.Spared, a.Name+": it is newer, by its time or its content")
		case a.Audit && !own.Audit:
			p.Spared = append(p.Spared, a.Name+": it has audit logs")
		case keep > 1:
			keep--
		default:
			if err := e.Remove(ctx); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return p, err
			}
			p.Deleted = append(p.Deleted, a.Name)
		}
	}
	b, inS3 := l.store.(*bucket)
	p.Versioned = inS3 && b.versioned
	return p, err
}

// Newest returns the backup l, or for a folder its newest backup with shards and its backup with the newest
// directory. If the newest backup may not be the best one to restore, it leaves the choice to the user.
func (l Location) Newest(ctx context.Context, warn func(string)) (found []Location, err error) {
	if !l.IsFolder() {
		return []Location{l}, nil
	}
	list, err := l.all(ctx)
	if err != nil {
		return nil, err
	}
	var whole []*backup.Archive
	hasPeople := false
	for _, e := range list {
		switch {
		case e.fault == nil:
			whole, hasPeople = append(whole, e.archive), hasPeople || e.archive.Shards > 0
		case hasPeople || len(whole) > 0 && names.FindStringSubmatch(e.usual)[1] != "":
			warn("an older backup cannot be used: " + e.fault.Error())
		default:
			return nil, fmt.Errorf("%w; to use older backups of the folder, name them", e.fault)
		}
	}
	if len(whole) == 0 {
		return nil, fmt.Errorf("%s holds no backup whose name ends in .tar: name the file itself", l)
	}
	set := backup.Choose(whole)
	if slices.ContainsFunc(whole, func(a *backup.Archive) bool { return !a.SameLineage(whole[0]) }) {
		return nil, fmt.Errorf("%s holds backups of several clusters, or from before and after a recovery, a restore or a rehearsal: name the files. The newest of each are:%s", l, choices(set.Files))
	}
	if set.People != set.Newest {
		return nil, fmt.Errorf("the newest backup in %s was taken after a loss, and lacks people: name the files. "+
			"If you name a newer one too, the older gives the people, and the newer adds its erasures:%s", l, choices(set.Files))
	}
	for _, text := range set.Warnings {
		warn(text)
	}
	for _, e := range list {
		if e.fault == nil && (e.archive == set.Files[0] || e.archive == set.People) {
			found = append(found, e.Location)
		}
	}
	return found, nil
}

// choices lists backups for the user to choose from, one on a line. Of those with the same history and kind, it lists the first.
func choices(files []*backup.Archive) (text string) {
	for i, a := range files {
		if slices.ContainsFunc(files[:i], func(b *backup.Archive) bool { return a.SameHistory(b) && a.Shards == b.Shards }) {
			continue
		}
		holds := fmt.Sprintf("people: %d", a.Subjects)
		if a.Shards == 0 {
			holds = "only the directory"
		}
		text += fmt.Sprintf("\n  %s (%s; recoveries and restores before it: %d)", a.Name, holds, a.Recoveries)
	}
	return text
}

// Sources returns the backups that the arguments of a restore name. The argument "-" is read from stdin.
// Unless before is zero, a folder also contributes its newest backup from before that time.
func Sources(ctx context.Context, args []string, before time.Time, stdin io.Reader, warn func(string)) (sources []node.BackupSource, _ error) {
	for _, arg := range args {
		if arg == "-" {
			sources = append(sources, node.BackupSource{Name: "standard input", Open: func() (io.ReadCloser, error) { return io.NopCloser(stdin), nil }})
			continue
		}
		l, err := Parse(arg)
		if err != nil {
			return nil, err
		}
		found, err := l.Newest(ctx, warn)
		if err != nil {
			return nil, err
		}
		if !before.IsZero() && l.IsFolder() {
			early, _, err := l.Before(ctx, before, func(string) {}) // Newest has warned
			if err != nil {
				return nil, err
			}
			if !slices.Contains(found, early) {
				found = append(found, early)
			}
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

func (f folder) open(ctx context.Context, name string) (io.ReadSeekCloser, error) {
	file, err := os.Open(string(f) + name)
	if err == nil {
		context.AfterFunc(ctx, func() { file.Close() }) // ends the work after Ctrl-C
	}
	return file, err
}

func (f folder) list(context.Context) (names []string, err error) {
	entries, err := os.ReadDir(string(f) + ".")
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names, err
}

func (f folder) remove(_ context.Context, name string) error { return os.Remove(string(f) + name) }
