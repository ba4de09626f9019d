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
func (d *Door) recall() error {
	data, err := d.cfg.Folder.Members()
	if errors.Is(err, folder.ErrMissing) {
		return nil
	}
	if err != nil {
		return err
	}
	m, err := parseRoster(data)
	if err != nil {
		d.cfg.Logger.Warn("members.json cannot be read; it is ignored", "error", err)
		return nil
	}
	if m.Cluster == d.id {
		d.remembered.Store(m)
	}
	return nil
}

// verifyMembers checks the MAC of the loaded members.json, and drops the list if the MAC is wrong.
// It needs the keys. An unverified list never decides which node gets the keys.
func (d *Door) prove() error {
	m := d.remembered.Load()
	if m == nil || m.proven {
		return nil
	}
	body, err := m.body()
	if err != nil {
		return err
	}
	var mac directory.Digest
	d.keys.SourceMAC((*[32]byte)(&mac), rosterContext, body)
	if subtle.ConstantTimeCompare(mac[:], m.MAC[:]) != 1 {
		d.cfg.Logger.Warn("members.json was not written by a node of this cluster, or is damaged; it is ignored")
		d.remembered.Store(nil)
		return nil
	}
	proven := *m
	proven.proven = true
	d.remembered.Store(&proven)
	return nil
}

// saveMembers writes members.json and the peers in node.json, if they have changed.
func (d *Door) rememberOthers() error {
	if d.cfg.Folder == nil || d.keyed.Load() == nil {
		return nil
	}
	view := d.cluster.Directory()
	old := d.remembered.Load()
	if view.Epoch == 0 || old != nil && (old.Epoch >= view.Epoch || old.proven && slices.Equal(old.Nodes, view.Nodes) && old.Window == view.Settings.HandoverSec) {
		return nil
	}
	m := &roster{Format: rosterFormat, Cluster: d.id, Epoch: view.Epoch, Window: view.Settings.HandoverSec, Nodes: view.Nodes, proven: true}
	body, err := m.body()
	if err != nil {
		return err
	}
	d.giving.RLock()
	if d.keyed.Load() == nil {
		d.giving.RUnlock()
		return nil
	}
	d.keys.SourceMAC((*[32]byte)(&m.MAC), rosterContext, body)
	d.giving.RUnlock()
	data, err := json.Marshal(m)
	if err != nil {
		return err
	}
	if err := d.cfg.Folder.SaveMembers(data); err != nil {
		return err
	}
	d.remembered.Store(m)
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
	m := d.remembered.Load()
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
	if m := d.remembered.Load(); m != nil && m.proven && m.Epoch > view.Epoch {
		return m.node(name)
	}
	return view.Node(name)
}
