package backupload

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"cloakroom/internal/backup"
	"cloakroom/node"
)

// NewerError says that a node's folder is older than a backup of its cluster.
type NewerError struct {
	Folder      string
	Backup      string    // the path or URL of the newest such backup
	Saved       time.Time // when it began
	Fingerprint string    // of the cluster, from the node's folder
	MemoryOnly  bool      // the node has its people only from the backups
}

func (e *NewerError) Error() string {
	return fmt.Sprintf("this node's folder is older than its own backup %s, from %s, so it may lack erasures and revocations",
		e.Backup, e.Saved.Format(time.RFC3339))
}

// CheckAge returns a [NewerError] if folder has a backup that the cluster has signed, with a newer directory than own.
// It passes over the backups that may expire, and the files that it cannot read. Any other error means that it cannot tell.
//
// It reads the latest backups first, and ends at one from the node's own past, so a usual start reads one file. The
// backups before that one cannot be told from those of a copy that has long stopped, and are left to `health`.
func CheckAge(ctx context.Context, folder Folder, own node.StoredDirectory, now time.Time) error {
	all, err := folder.List(ctx)
	if err != nil {
		return err
	}
	named, renamed := backupNames(all, own.View.ClusterID[:4])
	var past int64 // the time of the latest backup from the node's own past
	check := func(name string) error {
		f := file{name: name}
		if f.skim(ctx, folder) != nil || f.archive.Fingerprint() != own.Fingerprint || f.archive.Created <= past {
			return ctx.Err()
		}
		a := f.archive
		if a.NewerThan(own.View, own.Index) {
			return &NewerError{Folder: folder.String(), Backup: a.Name, Saved: time.UnixMilli(a.Created).UTC(),
				Fingerprint: own.Fingerprint, MemoryOnly: own.View.KeepsShardsInMemory()}
		}
		if a.Lineage == own.View.Lineage.ID && a.Created <= now.UnixMilli() { // a wrong clock must not hide all later backups
			past = a.Created
		}
		return nil
	}
	for i := 0; i < len(named) && past == 0; i++ {
		if err := check(named[i]); err != nil {
			return err
		}
	}
	for _, name := range renamed {
		if err := check(name); err != nil {
			return err
		}
	}
	return nil
}

// backupNames picks the backups that do not expire from a folder's listing. named has those that a job has named for
// the cluster whose ID begins with clusterID, the latest first. renamed has the tar files with other names.
func backupNames(all []string, clusterID []byte) (named, renamed []string) {
	slices.Sort(all)
	for _, name := range slices.Backward(all) {
		_, expires := slices.BinarySearch(all, name+backup.ExpiresSuffix)
		switch {
		case expires || !strings.HasSuffix(name, ".tar"):
		case !backup.IsFileName(name) && !backup.IsDirectoryName(name):
			renamed = append(renamed, name)
		case strings.Contains(name, fmt.Sprintf("Z-%x-", clusterID)):
			named = append(named, name)
		}
	}
	return named, renamed
}
