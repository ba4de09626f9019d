package backupload

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"

	"cloakroom/internal/backup"
)

// ErrNoBackup says that a folder has no backup with people.
var ErrNoBackup = errors.New("holds no backup of this cluster")

// Found is the backup that a cluster would load.
type Found struct {
	file
	folder   Folder
	siblings []file
}

// file is a backup with people.
type file struct {
	name    string
	usual   string          // its [backup.FileName], which sorts by time
	archive *backup.Archive // from [backup.Skim]
	fault   error           // why there is no archive
	expires bool            // it has a file with [backup.ExpiresSuffix]
}

// Newest returns the newest backup with people that the cluster with that fingerprint has saved to a folder.
// It fails if that lacks people whom a backup from before a loss has, unless the older one may expire.
func Newest(ctx context.Context, folder Folder, cluster string) (*Found, error) {
	list, err := listBackups(ctx, folder)
	if err != nil {
		return nil, err
	}
	list = slices.DeleteFunc(list, func(f file) bool { return f.fault == nil && f.archive.Fingerprint() != cluster })
	if len(list) == 0 {
		return nil, fmt.Errorf("%s %w", folder, ErrNoBackup)
	}
	if fault := list[0].fault; fault != nil {
		return nil, fmt.Errorf("%w; to use an older backup, move this one out of its folder", fault)
	}
	list = slices.DeleteFunc(list, func(f file) bool { return f.fault != nil }) // the job that saves warns of them
	newest := slices.MinFunc(list, func(a, b file) int { return backup.NewestFirst(a.archive, b.archive) })
	var candidates []*backup.Archive
	for _, f := range list {
		if f.archive == newest.archive || !f.expires {
			candidates = append(candidates, f.archive)
		}
	}
	if set := backup.Choose(candidates); set.People != set.Newest {
		return nil, fmt.Errorf("the newest backup was taken after a loss, and lacks people: "+
			"move either all backups from before the loss or all from after it out of %s. "+
			"The newest of each are:%s", folder, backup.Choices(set.Files))
	}
	return &Found{file: newest, folder: folder, siblings: list}, nil
}

// listBackups returns the backups with people, the latest first. A backup may have been given any name that ends in .tar.
func listBackups(ctx context.Context, folder Folder) (list []file, _ error) {
	all, err := folder.List(ctx)
	if err != nil {
		return nil, err
	}
	slices.Sort(all)
	for _, name := range all {
		if !strings.HasSuffix(name, ".tar") || backup.IsDirectoryName(name) {
			continue
		}
		f := file{name: name, usual: name}
		_, f.expires = slices.BinarySearch(all, name+backup.ExpiresSuffix)
		f.fault = f.skim(ctx, folder)
		switch {
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case errors.Is(f.fault, fs.ErrNotExist): // the job has just deleted it
		case backup.IsFileName(f.usual) && !backup.IsDirectoryName(f.usual):
			list = append(list, f)
		case f.fault != nil && !errors.Is(f.fault, backup.ErrFormat) && f.usual == name:
			return nil, f.fault // it may be the newest backup
		}
	}
	slices.SortFunc(list, func(a, b file) int { return strings.Compare(b.usual, a.usual) })
	return list, nil
}

// skim sets f.archive, and f.usual if the file has been renamed.
func (f *file) skim(ctx context.Context, folder Folder) (err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("%s%s: %w", folder, f.name, err)
		}
	}()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	r, err := folder.Open(ctx, f.name)
	if err != nil {
		return err
	}
	defer r.Close()
	if !backup.IsFileName(f.name) {
		if f.usual, err = usualName(r); err != nil {
			f.usual = f.name
			return err
		}
	}
	if f.archive, err = backup.Skim(r); err != nil {
		return err
	}
	f.archive.Name = folder.String() + f.name
	return nil
}

// usualName returns the [backup.FileName] of the backup in r, and rewinds r.
func usualName(r io.ReadSeeker) (string, error) {
	start, err := io.ReadAll(io.LimitReader(r, backup.HeaderBytes))
	if err != nil {
		return "", err
	}
	h, err := backup.ReadHeader(start)
	if err != nil {
		return "", err
	}
	_, err = r.Seek(0, io.SeekStart)
	return backup.FileName(h), err
}

// expireHistory lets f and the other backups of its history be deleted in their turn.
func (f *Found) expireHistory(ctx context.Context) error {
	for _, other := range f.siblings {
		if other.expires || !f.archive.SameHistory(other.archive) || f.archive.Diverged(other.archive) {
			continue
		}
		if err := expire(ctx, f.folder, other.name); err != nil {
			return err
		}
	}
	return nil
}

func expire(ctx context.Context, folder Folder, name string) error {
	return createOnce(ctx, folder, name+backup.ExpiresSuffix, func(w io.Writer) error {
		_, err := fmt.Fprintln(w, backup.ExpiresText)
		return err
	})
}

// createOnce creates a file, unless an earlier attempt has.
func createOnce(ctx context.Context, folder Folder, name string, write func(io.Writer) error) error {
	if err := folder.Create(ctx, name, write); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}
