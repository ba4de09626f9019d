package backup

import (
	"slices"

	"cloakroom/cluster/directory"
)

// NewerThan reports whether the backup has a newer directory than a node of its cluster, whose log leads to view and
// has its last command at index. It uses only what is signed, so [Skim] is enough.
func (m *Manifest) NewerThan(view *directory.View, index uint64) bool {
	if m.Lineage != view.Lineage.ID {
		// If the backup existed at the node's own restore or recovery, the operator has chosen another state on purpose.
		return m.Recoveries > view.Lineage.Serial && m.Created > view.Lineage.At
	}
	if m.Restarts < view.Restarts() && !view.KeepsShardsInMemory() {
		return false // custodians have recovered shards since, and so have chosen this folder
	}
	if len(m.Indexes) > 0 && m.Indexes[directory.DirectoryGroup] > index { // an erasure does not raise the epoch
		return true
	}
	// An old folder that has run for a while has higher numbers, but other starts.
	return m.Began > view.Epoch || m.Starts.Diverge(view.Starts, m.Began)
}

// Diverged reports whether two backups are of copies of one cluster that went on separately. Below cluster level 5 it cannot tell.
func (a *Archive) Diverged(b *Archive) bool {
	return a.Cluster == b.Cluster && a.Starts.Diverge(b.Starts, min(a.Began, b.Began))
}

// continues reports whether a has the lineage of b, or was restored from b or from a later state of that lineage.
func (a *Archive) continues(b *Archive) bool {
	from := a.RestoredFrom
	return a.SameLineage(b) || from != nil && from.Lineage == b.Lineage && b.Began <= from.Epoch && a.Fingerprint() == b.Fingerprint()
}

// Line splits files into those in the same line of history as own, and the others. A line goes on through a restore, but not through
// a recovery, whose copy may lack erasures that a backup has. Both lists have the newest directory first.
func Line(own *Archive, files []*Archive) (line, others []*Archive) {
	head, last := own, own // head is the newest backup of the lineage of last
	for _, f := range slices.SortedFunc(slices.Values(files), func(a, b *Archive) int { return b.Compare(a) }) {
		// The starts of own may not reach back to f, but those of last do.
		if !head.continues(f) || own.Diverged(f) || last.Diverged(f) {
			others = append(others, f)
			continue
		}
		if !head.SameLineage(f) {
			head = f
		}
		line, last = append(line, f), f
	}
	return line, others
}

// WithPeople returns the backups from which the state of a is restored: a itself, and if that has only the directory, the
// newest of files with people from before it in its line, if there is one.
func (a *Archive) WithPeople(files []*Archive) []*Archive {
	if a.Shards > 0 {
		return []*Archive{a}
	}
	line, _ := Line(a, slices.DeleteFunc(slices.Clone(files), func(f *Archive) bool { return f.Created > a.Created }))
	if people := Choose(line).People; people != nil {
		return []*Archive{a, people}
	}
	return []*Archive{a}
}
