package directory

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"time"

	"cloakroom"
)

const (
	// maxBackupStores bounds the folders with a maximum age, and separately those without.
	maxBackupStores = 16
	// MaxFailureBytes bounds [BackupStore.Failure].
	MaxFailureBytes = 1000
	// SaverSilence is the time without a backup after which a loop must have stopped. A loop saves twice a day.
	SaverSilence = 26 * time.Hour
)

// BackupStore is the last report on a folder of backups. As a command it replaces the report on the same folder.
// Without an ID, it removes the reports with its name.
type BackupStore struct {
	ID        string `json:"id,omitempty"`
	Name      string `json:"name"`                // path or URL
	MaxAgeSec uint32 `json:"max_age_s,omitempty"` // may be 0 from level 5 on
	EverySec  uint32 `json:"every_s,omitempty"`   // 0 if something else starts each backup
	// Oldest has, by shard, the generation and the log index of the oldest snapshot. It is empty if they are unknown.
	Oldest [][2]uint64 `json:"oldest,omitempty"`
	// Unbounded means that the maximum age does not delete some of the backups.
	Unbounded bool `json:"unbounded,omitempty"`

	// The members below need level 5.

	Saved    int64  `json:"saved_ms,omitempty"` // when the last backup in the folder began
	By       string `json:"by,omitempty"`       // the principal that saves there
	Failure  string `json:"failure,omitempty"`  // why the last attempt has failed
	Earlier  int    `json:"earlier,omitempty"`  // backups from before a restore or a loss, which nothing deletes
	Diverged int    `json:"diverged,omitempty"` // backups of this cluster that are not in its history
	// Predecessor is the fingerprint of another cluster that saved people there until this one began to.
	Predecessor string `json:"predecessor,omitempty"`
}

func putBackupStore(next *View, s *BackupStore) Result {
	full := next.Features().BackupWarnings()
	others := slices.DeleteFunc(slices.Clone(next.BackupStores), func(o BackupStore) bool {
		return o.ID == s.ID && (!full || o.Name == s.Name) || s.ID == "" && o.Name == s.Name // a copy of a folder has the same ID
	})
	switch {
	case len(s.ID) > 64 || s.Name == "" || len(s.Name) > maxBackupPath || len(s.Oldest) > cloakroom.MaxShards || s.ID != "" && s.MaxAgeSec == 0 && !full,
		len(s.Failure) > MaxFailureBytes || len(s.By) > 128 || len(s.Predecessor) > 128:
		return invalid("the report on the backups lacks a name or a maximum age, or is too long")
	case s.ID == "":
		next.forgetLoaderBackup(s.Name)
	case slices.ContainsFunc(next.BackupStores, func(o BackupStore) bool { return reflect.DeepEqual(o, *s) }):
		return already()
	case hasNoRoom(others, s.MaxAgeSec > 0):
		return conflict(fmt.Sprintf("the cluster knows %d folders of backups: remove one with 'cloakroom backup forget'", maxBackupStores))
	default:
		others = append(others, *s)
	}
	next.BackupStores = others
	return Result{}
}

// hasNoRoom reports whether the folders with a maximum age, or else those without one, have reached their limit.
func hasNoRoom(stores []BackupStore, withMaxAge bool) bool {
	return len(slices.DeleteFunc(slices.Clone(stores), func(s BackupStore) bool { return s.MaxAgeSec > 0 != withMaxAge })) >= maxBackupStores
}

// InBackupsAt reports whether a [BackupStore] has a backup from before an erasure. until is the time by which the
// maximum age should have deleted those backups. It is zero if there is no such time, or if a job has stopped by now.
func (v *View) InBackupsAt(e *Erasure, now time.Time) (held bool, until time.Time) {
	if hasNoRoom(v.BackupStores, true) || hasNoRoom(v.BackupStores, false) { // further folders may have been refused
		return true, time.Time{}
	}
	var longest uint32
	for _, s := range v.BackupStores {
		if int(e.Shard) < len(s.Oldest) && slices.Compare(s.Oldest[e.Shard][:], []uint64{uint64(e.Generation), e.Index}) >= 0 {
			continue
		}
		if s.Unbounded || s.MaxAgeSec == 0 || v.jobStopped(&s, max(e.At, now.UnixMilli())) {
			return true, time.Time{}
		}
		longest = max(longest, s.MaxAgeSec)
	}
	if longest == 0 {
		return false, time.Time{}
	}
	// Old backups are deleted only when a new one is taken, which may be up to a day later.
	return true, time.UnixMilli(e.At).Add(time.Duration(longest)*time.Second + 24*time.Hour)
}

// jobStopped reports whether the job that saves to s has failed, may no longer save, or has been silent for too long.
// now is in Unix milliseconds.
func (v *View) jobStopped(s *BackupStore, now int64) bool {
	if s.Failure != "" {
		return true
	}
	if p := v.PrincipalNamed(s.By); p != nil {
		expired := p.Grant.Expires != 0 && p.Grant.Expires <= now/1000
		if expired || !p.Live() {
			return true
		}
	}
	lastAnywhere := cmp.Or(v.Backup, &Backup{}).At
	saved := cmp.Or(s.Saved, lastAnywhere) // a report below level 5 has no time
	return saved > 0 && max(now, lastAnywhere)-saved > SaverSilence.Milliseconds()
}
