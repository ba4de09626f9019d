package node

import (
	"errors"
	"fmt"
	"strings"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/disk"
	"cloakroom/cluster/wal"
	"cloakroom/node/folder"
)

// openFolder locks the folder, or creates it for a node that joins, and sets the boot number of this start.
func (n *Node) openFolder() error {
	if n.cfg.Folder == "" {
		return nil
	}
	if err := folder.CheckAccess(n.cfg.Folder); err != nil {
		return err
	}
	target, err := n.cfg.joinTarget()
	if err != nil {
		return err
	}
	n.owner = folder.ForeignOwner(n.cfg.Folder)
	n.folder, err = folder.Open(n.cfg.FS, n.cfg.Folder)
	if errors.Is(err, ErrNone) && len(n.cfg.JoinToken) > 0 {
		n.cfg.Logger.Info("a new node is made to join with the token", "node", n.cfg.Name, "because", err)
		n.folder, err = folder.Create(n.cfg.FS, n.cfg.Folder, folder.Node{Name: n.cfg.Name})
	}
	if err != nil {
		return folder.AddRemedy(n.cfg.Folder, err)
	}
	if n.owner != nil {
		n.cfg.Logger.Warn("root runs a node whose folder belongs to another user, who gets the new files when the node stops",
			"after_a_crash_run", fmt.Sprintf("chown -R %s %s", n.owner, n.cfg.Folder))
	}
	if err := checkNodeName(n.cfg.Folder, n.folder.Node().Name, n.cfg.Name); err != nil {
		return err
	}
	if unknown := n.folder.UnknownFiles(); len(unknown) > 0 {
		n.cfg.Logger.Warn("the data folder has files that are not the node's; the node ignores them and erases nothing in them",
			"count", len(unknown), "files", strings.Join(unknown[:min(len(unknown), 10)], ", "))
	}
	id := directory.ID(n.folder.Node().Cluster)
	if none := (directory.ID{}); id != none && target != none && id != target {
		return fmt.Errorf("%w: it is of the cluster %s, and the folder %s is of a node of %s: give the node that joins another folder",
			cloakroom.ErrJoinToken, target, n.cfg.Folder, id)
	}
	if err := n.openRestore(); err != nil {
		return err
	}
	return n.folder.NextBoot()
}

// closeFolder returns the files that root has written to the folder's owner, and closes the folder.
func (n *Node) closeFolder() error {
	if err := n.owner.Restore(n.cfg.Folder, n.cfg.AuditFile); err != nil {
		n.cfg.Logger.Warn("the folder's owner cannot use the files that root has written", "error", err)
	}
	return n.folder.Close()
}

// checkNodeName returns an error unless its, the node name stored in dir, equals name.
func checkNodeName(dir, its, name string) error {
	if its == name {
		return nil
	}
	return fmt.Errorf("the folder %s is of node %q, and node.name is %q: name it so, or give this node another folder", dir, its, name)
}

// CheckFolder inspects the folder of a node, which may be running, and changes nothing. lacking is the
// reason why the node needs a join token to start. err is the reason why it cannot start at all.
func CheckFolder(dir, name string) (lacking, err error) {
	if err := folder.CheckAccess(dir); err != nil {
		return nil, err
	}
	node, err := folder.Inspect(disk.OS(), dir)
	switch {
	case errors.Is(err, ErrNone):
		return err, nil
	case err != nil:
		return nil, err
	case !node.Joined():
		return ErrNotJoined, checkNodeName(dir, node.Name, name)
	}
	return nil, checkNodeName(dir, node.Name, name)
}

// MinFreeSpace is the free disk space, in bytes, that a node needs. With less, the directory's leader
// refuses cluster changes that can wait.
const MinFreeSpace = wal.DefaultFloor

// FreeSpace returns how many bytes can still be written in a folder.
func FreeSpace(dir string) (uint64, error) { return disk.OS().Free(dir) }
