package backupload

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/internal/backup"
	"cloakroom/node"
)

// NewerError says that a node's folder is older than a backup of its cluster.
type NewerError struct {
	Folder string
	// Files has the path or URL of the latest such backup, and that of the one with its people if it has none.
	Files       []string
	SavedSince  bool      // the old folder has served since, and has saved a later backup
	Saved       time.Time // when the first of them began
	Fingerprint string    // of the cluster, from the node's folder
	MemoryOnly  bool      // the node has its people only from the backups
}

func (e *NewerError) Error() string {
	return fmt.Sprintf("this node's folder is older than its own backup %s, from %s, so it may lack erasures and revocations",
		e.Files[0], e.Saved.Format(time.RFC3339))
}

// Sources returns what a restore must name. That is the folder, whose older backups may have audit logs, unless it has two histories.
func (e *NewerError) Sources() []string {
	if e.SavedSince {
		return e.Files
	}
	return []string{e.Folder}
}

// CheckAge returns a [NewerError] if folder has a backup that the cluster has signed, with a newer directory than own.
// It passes over the backups that may expire, and the files that it cannot read. Any other error means that it cannot tell.
//
// It reads the latest backups first. It ends at one from the node's own past, up to which a job has found no other history
// in the folder, so a usual start reads one or two files.
func CheckAge(ctx context.Context, folder Folder, own node.StoredDirectory, now time.Time) error {
	all, err := folder.List(ctx)
	if err != nil {
		return err
	}
	named, renamed := backupNames(all, own.View.ClusterID[:4])
	cleared := min(clearedUntil(own.View, folder, all), now.UnixMilli()) // a wrong clock must not hide all later backups
	var past int64                                                       // the time of the backup at which the search has ended
	var newer []*backup.Archive                                          // the latest newer backup, and those that were read after it
	var latestOwn int64                                                  // the time of the latest backup that this folder has saved
	for i, name := range slices.Concat(named, renamed) {
		if past != 0 && i < len(named) {
			continue
		}
		f := file{name: name}
		if f.skim(ctx, folder) != nil || f.archive.Fingerprint() != own.Fingerprint || f.archive.Created <= past {
			if ctx.Err() != nil {
				break
			}
			continue
		}
		a := f.archive
		isNewer := a.NewerThan(own.View, own.Index)
		if !isNewer {
			latestOwn = max(latestOwn, a.Created)
		}
		switch {
		case newer != nil || isNewer:
			newer = append(newer, a)
		case a.Lineage == own.View.Lineage.ID && a.Created <= cleared && i < len(named):
			past = a.Created
		}
		if newer != nil && slices.ContainsFunc(newer[0].WithPeople(newer), hasPeople) {
			break
		}
	}
	if newer == nil {
		return ctx.Err()
	}
	refusal := &NewerError{Folder: folder.String(), Saved: time.UnixMilli(newer[0].Created).UTC(),
		SavedSince: latestOwn > newer[0].Created, Fingerprint: own.Fingerprint, MemoryOnly: own.View.KeepsShardsInMemory()}
	for _, a := range newer[0].WithPeople(newer) {
		refusal.Files = append(refusal.Files, a.Name)
	}
	return refusal
}

func hasPeople(a *backup.Archive) bool { return a.Shards > 0 }

// clearedUntil returns the time of the last backup after which a job has read the whole folder, if it has found no other
// history then. Otherwise it returns 0. all is the folder's listing.
func clearedUntil(view *directory.View, folder Folder, all []string) int64 {
	for _, s := range view.BackupStores {
		same := s.Name == folder.String() && slices.Contains(all, backup.FolderIDPrefix+s.ID)
		if same && s.MaxAgeSec > 0 && s.Diverged == 0 {
			return s.Saved
		}
	}
	return 0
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
