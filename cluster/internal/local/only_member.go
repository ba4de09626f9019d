package local

import (
	"fmt"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/disk"
)

// OnlyMember reports whether this node is the only member, and no former member can still use a lease. A barrier then need
// not wait for the leases of earlier leaders. See LEASES.md.
func (lo *Node) OnlyMember() bool {
	former, only := lo.formerMembers()
	return only && (former == "" || former == *lo.expiredMembers.Load())
}

// formerMembers returns the text of [Disk.Former] for the current view, or "" if there is no former member that may have had
// a lease. only is false if another node may get a lease, or if the view is from before this start.
func (lo *Node) formerMembers() (text string, only bool) {
	view := lo.Directory()
	for i := range view.Nodes {
		switch n := &view.Nodes[i]; {
		case n.Name == lo.Name:
			only = n.Incarnation == lo.Incarnation
		case n.Active():
			return "", false
		case n.State == directory.Removed && n.Removed == view.Lineage.Epoch: // removed by a recovery or a restore
		case n.State == directory.Removed || n.Last != "":
			text += fmt.Sprintf("1 %s %d %s\n", n.Name, n.Removed, n.Last)
		}
	}
	return text, only
}

// loadExpiredMembers reads [Disk.Former]. A file that is missing or damaged matches no view, which only costs a wait.
func (lo *Node) loadExpiredMembers() {
	var data []byte
	if d := lo.Config.Disk; d != nil && d.Former != "" {
		data, _ = d.FS.ReadFile(d.Former)
	}
	lo.expiredMembers.Store(new(string(data)))
}

// SaveExpiredMembers writes [Disk.Former] once the only member has outlasted the leases of all former members.
func (lo *Node) SaveExpiredMembers() {
	d := lo.Config.Disk
	former, only := lo.formerMembers() // read before LastEnd, which then covers every end in that view
	if !only || former == "" || former == *lo.expiredMembers.Load() || d.Former == "" || lo.Uptime() < lo.Views.LastEnd()+lo.ViewLength() {
		return
	}
	lo.expiredMembers.Store(&former)
	if err := disk.Replace(d.FS, d.Former, []byte(former)); err != nil {
		lo.Logger.Warn("the list of former members cannot be written", "error", err)
	}
}
