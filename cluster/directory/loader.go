package directory

import (
	"reflect"

	"cloakroom/internal/feature"
)

// Loader names the node that loads lost shards from backups, in a cluster that keeps them only in memory. Lost shards wait
// for that node, and do not restart empty. It needs level 10.
type Loader struct {
	Node   string `json:"node"`
	Folder string `json:"folder,omitempty"` // path or URL, as that node names it
	// Backup is the backup that the node would load, when it last found one. Its Indexes are empty unless it is of
	// the shards' present history.
	Backup *Backup `json:"backup,omitempty"`
	// Complete is the hash of a backup that has every write. A cluster's only node sets it after its last caller,
	// and clears it before its next one.
	Complete Digest `json:"complete,omitzero"`
	Failure  string `json:"failure,omitempty"` // why the node cannot load a backup now
}

// SetLoader replaces [View.Loader], unless that names another active node. Without a folder, it removes the node's own record.
type SetLoader struct {
	Loader      Loader `json:"loader"`
	Incarnation string `json:"life"`
}

func setLoader(next *View, cmd *SetLoader) Result {
	l := &cmd.Loader
	switch n, _ := next.Node(l.Node); {
	case len(l.Folder) > maxBackupPath || len(l.Failure) > MaxFailureBytes:
		return invalid("the report on the backups is too long")
	case !n.Active() || n.Incarnation != cmd.Incarnation:
		return conflict("another life of the node is registered")
	case l.Folder == "" && !next.IsLoader(l.Node), reflect.DeepEqual(next.Loader, l):
		return already()
	case l.Folder == "":
		next.Loader = nil
	case !next.MayBeLoader(l.Node):
		return conflict("another node loads the backups")
	default:
		next.Loader = l
	}
	return Result{}
}

// forgetLoaderBackup lets the loader take an older backup than the one that it has last found in that folder.
func (v *View) forgetLoaderBackup(folder string) {
	if v.Loader != nil && v.Loader.Folder == folder {
		loader := *v.Loader
		loader.Backup = nil
		v.Loader = &loader
	}
}

// IsLoader reports whether [View.Loader] names the node.
func (v *View) IsLoader(node string) bool { return v.Loader != nil && v.Loader.Node == node }

// MayBeLoader reports whether no other member loads the backups.
func (v *View) MayBeLoader(node string) bool { return v.IsLoader(node) || !v.LoaderIsMember() }

// LoaderIsMember reports whether [View.Loader] names a node that has not been removed.
func (v *View) LoaderIsMember() bool {
	if v.Loader == nil {
		return false
	}
	n, there := v.Node(v.Loader.Node)
	return there && n.State != Removed
}

// LoadsBackups reports whether lost shards wait for a backup. After the loader's removal, they wait for another loader
// until the cluster has forgotten every folder of backups.
func (v *View) LoadsBackups() bool {
	if v.Loader == nil {
		return false
	}
	return v.LoaderIsMember() || len(v.BackupStores) > 0
}

// MayLackLoader reports whether the cluster has a backup and no loader, and began at a level that could not record one.
func (v *View) MayLackLoader() bool {
	return v.Loader == nil && v.Backup != nil && !feature.Level(v.FoundingLevel).BackupLoader()
}

// KeepsShardsInMemory reports whether the cluster has a shard that no disk has.
func (v *View) KeepsShardsInMemory() bool {
	for i := range v.Shards {
		if v.Shards[i].OnlyInMemory() {
			return true
		}
	}
	return false
}

// OnlyInMemory reports whether none of the shard's voting replicas has its log on disk.
func (s *ShardInfo) OnlyInMemory() bool {
	for _, r := range s.Replicas {
		if r.Durable {
			return false
		}
	}
	return true
}
