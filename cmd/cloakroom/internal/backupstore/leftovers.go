package backupstore

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"

	"cloakroom/internal/backup"
	"cloakroom/internal/wholefile"
)

// leftover is a backup that is still being written, or whose command was killed. It may hold any number of people.
type leftover struct {
	abandoned bool
	remove    func() error
}

// removeLeftovers deletes the abandoned leftovers, and the markers whose backup is gone. all is the folder's listing.
// If a leftover stays, nothing is known of the oldest state in the folder.
func (s *Series) removeLeftovers(ctx context.Context, all []string, t *Thinned) {
	var list []leftover
	var err error
	switch store := s.store.(type) {
	case folder:
		list = store.leftovers(all)
	case *bucket:
		list, err = store.leftovers(ctx, all)
	}
	if err != nil {
		t.Spared = append(t.Spared, "incomplete uploads, which receipts must count: "+err.Error())
		t.markUnknown()
	}
	for _, l := range list {
		if !l.abandoned {
			t.Oldest = nil
		} else if err := l.remove(); err != nil && !errors.Is(err, fs.ErrNotExist) {
			t.Undeleted = err
			t.markUnknown()
		}
	}
	if i := slices.IndexFunc(all, isRepacked); i >= 0 {
		const reason = " and the like: another program has compressed or copied them, and receipts count them"
		t.Spared = append(t.Spared, s.folder+all[i]+reason)
		t.markUnknown()
	}
	for _, name := range all {
		if of := markedBackup(name); of != "" && !slices.Contains(all, of) {
			_ = s.store.remove(ctx, name) // it holds no data, and the next call tries again
		}
	}
}

var checksumFiles = regexp.MustCompile(`^\.(md5|sha\d*|sig)(sum)?$`)

// isRepacked reports whether a file has the name of a backup with people, and a further ending such as .gz.
func isRepacked(name string) bool {
	stem, ending, _ := strings.Cut(name, ".tar")
	if ending == "" || isMarker(name) || checksumFiles.MatchString(ending) {
		return false
	}
	return backup.IsFileName(stem+".tar") && hasPeople(stem+".tar")
}

// leftovers finds the files that have a hidden name until they are complete, as on NFS.
func (f folder) leftovers(all []string) (list []leftover) {
	for _, name := range all {
		if !wholefile.IsTemporary(name) {
			continue
		}
		info, err := os.Lstat(string(f) + name)
		list = append(list, leftover{
			abandoned: err != nil || time.Since(info.ModTime()) > time.Hour,
			remove:    func() error { return os.Remove(string(f) + name) },
		})
	}
	return list
}

// leftovers finds the incomplete uploads of backups. S3 tells only when an upload began, and a large one takes hours.
func (b *bucket) leftovers(ctx context.Context, all []string) (list []leftover, _ error) {
	uploads, err := b.uploads(ctx, "cloakroom-")
	for _, marker := range all {
		if of, ok := strings.CutPrefix(marker, uploadPrefix); ok && err == nil {
			var more []minio.ObjectMultipartInfo
			if more, err = b.uploads(ctx, of+".tar"); err == nil && len(more) == 0 {
				_ = b.remove(ctx, marker) // it holds no data, and the next call tries again
			}
			uploads = append(uploads, more...)
		}
	}
	for _, upload := range uploads {
		if upload.Initiated.Unix() <= 0 { // SeaweedFS lists no time
			upload.Initiated, _ = time.Parse(backup.NameTime, strings.Split(upload.Key, "-")[1])
		}
		list = append(list, leftover{
			abandoned: time.Since(upload.Initiated) > day,
			remove:    func() error { return b.abort(ctx, upload.Key, upload.UploadID) },
		})
	}
	return list, err
}

// uploads lists the incomplete uploads of the backups whose names begin with start.
// Their keys lack the bucket's prefix.
func (b *bucket) uploads(ctx context.Context, start string) (list []minio.ObjectMultipartInfo, _ error) {
	err := b.do(ctx, "list uploads to", "", func(prefix string) error {
		list = nil
		for upload := range b.client.ListIncompleteUploads(ctx, b.name, prefix+start, false) {
			if upload.Err != nil {
				return upload.Err
			}
			upload.Key = strings.TrimPrefix(upload.Key, prefix)
			if backup.IsFileName(withoutUrgent(upload.Key)) {
				list = append(list, upload)
			}
		}
		return ctx.Err() // the listing ends silently with ctx
	})
	return list, err
}

// uploadPrefix begins the name of a marker for an upload. MinIO lists an upload only if it is asked for the exact key.
const uploadPrefix = "uploading-"

func uploadMarker(name string) string { return uploadPrefix + strings.TrimSuffix(name, ".tar") }

// markIfUnlisted writes a marker with [uploadPrefix] if the server does not list an upload that has just begun. With
// it, a later command can find and abort the upload if this one is killed.
func (b *bucket) markIfUnlisted(ctx context.Context, name string) (marked bool, _ error) {
	if !backup.IsFileName(withoutUrgent(name)) {
		return false, nil
	}
	uploads, err := b.uploads(ctx, "cloakroom-")
	if err != nil || slices.ContainsFunc(uploads, func(u minio.ObjectMultipartInfo) bool { return u.Key == name }) {
		return false, nil // without the right to list, receipts count unknown uploads anyway
	}
	return true, b.put(ctx, uploadMarker(name), []byte("This backup is being uploaded. Leave this file here.\n"))
}
