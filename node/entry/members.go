package entry

import (
	"crypto/subtle"
	"encoding/json"
	"errors"
	"slices"

	"cloakroom/cluster/directory"
	"cloakroom/node/folder"
)

// loadMembers reads members.json. A missing or damaged file is no error, because the file only
// saves waiting for the directory.
func (d *Door) loadMembers() error {
	data, err := d.cfg.Folder.Members()
	if errors.Is(err, folder.ErrMissing) {
		return nil
	}
	if err != nil {
		return err
	}
	m, err := parseMembers(data)
	if err != nil {
		d.cfg.Logger.Warn("members.json cannot be read; it is ignored", "error", err)
		return nil
	}
	if m.Cluster == d.id {
		d.savedMembers.Store(m)
	}
	return nil
}

// verifyMembers checks the MAC of the loaded members.json, and drops the list if the MAC is wrong.
// It needs the keys. An unverified list never decides which node gets the keys.
func (d *Door) verifyMembers() error {
	m := d.savedMembers.Load()
	if m == nil || m.verified {
		return nil
	}
	body, err := m.body()
	if err != nil {
		return err
	}
	var mac directory.Digest
	d.keys.SourceMAC((*[32]byte)(&mac), membersContext, body)
	if subtle.ConstantTimeCompare(mac[:], m.MAC[:]) != 1 {
		d.cfg.Logger.Warn("members.json was not written by a node of this cluster, or is damaged; it is ignored")
		d.savedMembers.Store(nil)
		return nil
	}
	verified := *m
	verified.verified = true
	d.savedMembers.Store(&verified)
	return nil
}

// saveMembers writes members.json and the peers in node.json, if they have changed.
func (d *Door) saveMembers() error {
	if d.cfg.Folder == nil || d.keyState.Load() == nil {
		return nil
	}
	view := d.cluster.Directory()
	old := d.savedMembers.Load()
	if view.Epoch == 0 || old != nil && (old.Epoch >= view.Epoch || old.verified && slices.Equal(old.Nodes, view.Nodes) && old.Window == view.Settings.HandoverSec) {
		return nil
	}
	m := &memberList{Format: membersFormat, Cluster: d.id, Epoch: view.Epoch, Window: view.Settings.HandoverSec, Nodes: view.Nodes, verified: true}
	body, err := m.body()
	if err != nil {
		return err
	}
	d.keysMu.RLock()
	if d.keyState.Load() == nil {
		d.keysMu.RUnlock()
		return nil
	}
	d.keys.SourceMAC((*[32]byte)(&m.MAC), membersContext, body)
	d.keysMu.RUnlock()
	data, err := json.Marshal(m)
	if err != nil {
		return err
	}
	if err := d.cfg.Folder.SaveMembers(data); err != nil {
		return err
	}
	d.savedMembers.Store(m)
	peers := d.addresses(view.Nodes)
	if slices.Equal(peers, d.cfg.Folder.Node().Peers) || len(peers) == 0 {
		return nil
	}
	return d.cfg.Folder.Update(func(node *folder.Node) { node.Peers = peers })
}

// addresses returns the addresses of the members in nodes, except this node's.
func (d *Door) addresses(nodes []directory.NodeInfo) []string {
	var peers []string
	for i := range nodes {
		info := &nodes[i]
		if info.Name != d.cfg.Name && info.Joined() && info.Address != "" && len(peers) < folder.MaxPeers {
			peers = append(peers, info.Address)
		}
	}
	return peers
}

// Others returns the addresses at which other nodes may be found.
func (d *Door) Others() []string {
	if d.cluster != nil {
		if peers := d.addresses(d.cluster.Directory().Nodes); len(peers) > 0 {
			return d.withMoved(peers)
		}
	}
	if d.cfg.Folder == nil {
		return nil
	}
	return d.withMoved(d.cfg.Folder.Node().Peers)
}

// pinned returns a node's TLS key digest from members.json, even if the MAC is unverified: anybody who
// can write that file could also replace the root certificate.
func (d *Door) pinned(name string) (key [32]byte, ok bool) {
	m := d.savedMembers.Load()
	if m == nil {
		return key, false
	}
	info, _ := m.node(name)
	return info.Key, info.Key != directory.Digest{}
}

// registered returns a node's registration from the directory, or from a verified members.json if
// that is newer.
func (d *Door) registered(name string) (directory.NodeInfo, bool) {
	view := d.cluster.Directory()
	if m := d.savedMembers.Load(); m != nil && m.verified && m.Epoch > view.Epoch {
		return m.node(name)
	}
	return view.Node(name)
}
