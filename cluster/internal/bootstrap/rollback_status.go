package bootstrap

import (
	"maps"
	"slices"

	"cloakroom/cluster/directory"
)

// OldFolders says which nodes run on old copies of their folders.
type OldFolders struct {
	Nodes   []string // sorted
	Damaged bool     // some of them have no usable log of the directory, so it may be damaged or lost instead
	Witness string   // a node with a newer folder
	// Majority means that the other nodes, once they run, are a majority of the directory. Otherwise
	// only a recovery or the current folders help.
	Majority bool
}

// OldFolders returns the old copies that keep this node from serving, or nil.
func (cp *Comparer) OldFolders() *OldFolders {
	if cp.local.Config.Disk == nil || cp.serving() {
		return nil
	}
	found := &OldFolders{Witness: cp.local.Name}
	old, out := map[string]bool{}, map[string]bool{}
	if r := cp.local.History().Stopped; r != nil {
		found.Witness, old[r.Node], out[r.Node], out[cp.local.Name] = r.Witness, true, true, true
		if cp.ownFolderIsOld() {
			old[cp.local.Name] = true
		}
	}
	verdicts := cp.allVerdicts()
	for node, v := range verdicts {
		out[node] = out[node] || v.refused || v.empty
		if info, _ := cp.local.LatestView().Node(node); v.old && info.Active() { // otherwise a recovery has removed the node
			old[node] = true
		}
	}
	voters, left := cp.votersExcept(out)
	found.Majority = len(left) > len(voters)/2 || len(voters) == 0 || cp.rejoinAbove.Load() > 0
	for _, node := range voters {
		if !found.Majority && verdicts[node].empty && !old[node] {
			old[node], found.Damaged = true, true
		}
	}
	if len(old) == 0 {
		return nil
	}
	found.Nodes = slices.Sorted(maps.Keys(old))
	return found
}

// votersExcept returns the nodes that vote in the directory, and those of them that are not in out.
func (cp *Comparer) votersExcept(out map[string]bool) (voters, left []string) {
	for _, r := range cp.local.LatestView().Directory.Replicas {
		if r.State != directory.Voter {
			continue
		}
		if voters = append(voters, r.Node); !out[r.Node] {
			left = append(left, r.Node)
		}
	}
	return voters, left
}
