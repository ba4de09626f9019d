package directory

import (
	"fmt"
	"reflect"
	"slices"
	"time"

	"cloakroom"
)

const maxBackupStores = 16

// BackupStore is the last report on a folder of backups with a maximum age. As a command it replaces the report
// with its ID. Without an ID, it removes the reports with its name.
type BackupStore struct {
	ID        string `json:"id,omitempty"`
	Name      string `json:"name"` // path or URL
	MaxAgeSec uint32 `json:"max_age_s,omitempty"`
	EverySec  uint32 `json:"every_s,omitempty"` // 0 if something else starts each backup
	// Oldest has, by shard, the generation and the log index of the oldest snapshot. It is empty if they are unknown.
	Oldest [][2]uint64 `json:"oldest,omitempty"`
	// Unbounded means that the maximum age does not delete some of the backups.
	Unbounded bool `json:"unbounded,omitempty"`
}

func putBackupStore(next *View, s *BackupStore) Result {
	others := slices.DeleteFunc(slices.Clone(next.BackupStores), func(o BackupStore) bool { return o.ID == s.ID || s.ID == "" && o.Name == s.Name })
	switch {
	case len(s.ID) > 64 || s.Name == "" || len(s.Name) > maxBackupPath || len(s.Oldest) > cloakroom.MaxShards || s.ID != "" && s.MaxAgeSec == 0:
		return invalid("the report on the backups lacks a name or a maximum age, or is too long")
	case s.ID == "":
	case slices.ContainsFunc(next.BackupStores, func(o BackupStore) bool { return reflect.DeepEqual(o, *s) }):
		return already()
	case len(others) >= maxBackupStores:
		return conflict(fmt.Sprintf("the cluster knows %d folders of backups: remove one with 'cloakroom backup forget'", maxBackupStores))
	default:
		others = append(others, *s)
	}
	next.BackupStores = others
	return Result{}
}

// InBackups reports whether a [BackupStore] has a backup from before an erasure. until is the time by which the
// maximum age should have deleted those backups. It is zero if there is no such time.
func (v *View) InBackups(e *Erasure) (held bool, until time.Time) {
	var longest uint32
	for _, s := range v.BackupStores {
		if int(e.Shard) < len(s.Oldest) && slices.Compare(s.Oldest[e.Shard][:], []uint64{uint64(e.Generation), e.Index}) >= 0 {
			continue
		}
		if s.Unbounded {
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
