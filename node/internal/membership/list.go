package membership

import (
	"context"
	"crypto/subtle"
	"encoding/json"
	"errors"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/node/folder"
	"cloakroom/node/internal/keys"
	"cloakroom/node/internal/self"
	"cloakroom/securemem/keyring"
)

// List is the list of the cluster's nodes.
type List struct {
	node  *self.Node
	keys  *keys.Manager
	saved atomic.Pointer[file] // the content of members.json; nil if there is none
}

// Load reads members.json. A missing or damaged file is no error, because the file is only a cache of the directory's nodes.
func (l *List) Load() error {
	data, err := l.node.Folder.Members()
	if errors.Is(err, folder.ErrMissing) {
		return nil
	}
	if err != nil {
		return err
	}
	m, err := parseMembers(data)
	if err != nil {
		l.node.Logger.Warn("members.json cannot be read; it is ignored", "error", err)
		return nil
	}
	if m.Cluster == l.node.ClusterID {
		l.saved.Store(m)
	}
	return nil
}

// Verify checks the MAC of the loaded members.json, and drops the list if the MAC is wrong. Call it before
// the keys are installed, because other nodes may ask for them from then on.
func (l *List) Verify(ring *keyring.Keyring) {
	m := l.saved.Load()
	if m == nil || m.verified {
		return
	}
	if mac, err := m.mac(ring); err != nil || subtle.ConstantTimeCompare(mac[:], m.MAC[:]) != 1 {
		l.node.Logger.Warn("members.json was not written by a node of this cluster, or is damaged; it is ignored")
		l.saved.Store(nil)
		return
	}
	verified := *m
	verified.verified = true
	l.saved.Store(&verified)
}

// Run keeps members.json up to date, until ctx ends.
func (l *List) Run(ctx context.Context) {
	retry := time.NewTicker(time.Second)
	defer retry.Stop()
	for failed := false; ; {
		news := l.node.Cluster.ViewChanged() // subscribe first, or a change during save is missed
		err := l.save()
		if err != nil && !failed {
			l.node.Logger.Warn("cannot save the list of members", "error", err)
		}
		failed = err != nil
		select {
		case <-retry.C:
		case <-news:
		case <-ctx.Done():
			return
		}
	}
}

// save writes members.json and the peers in node.json, if they have changed.
func (l *List) save() error {
	if l.node.Folder == nil || !l.keys.Present() {
		return nil
	}
	view := l.node.Cluster.Directory()
	old := l.saved.Load()
	if view.Epoch == 0 || old != nil && (old.Epoch >= view.Epoch || old.verified && slices.Equal(old.Nodes, view.Nodes) && old.Window == view.Settings.HandoverSec) {
		return nil
	}
	m := &file{
		Format:   membersFormat,
		Cluster:  l.node.ClusterID,
		Epoch:    view.Epoch,
		Window:   view.Settings.HandoverSec,
		Nodes:    view.Nodes,
		verified: true,
	}
	err := l.keys.Use(func(ring *keyring.Keyring) (err error) {
		m.MAC, err = m.mac(ring)
		return err
	})
	if err != nil {
		return err
	}
	data, err := json.Marshal(m)
	if err != nil {
		return err
	}
	if err := l.node.Folder.SaveMembers(data); err != nil {
		return err
	}
	l.saved.Store(m)
	peers := l.Addresses(view.Nodes)
	if slices.Equal(peers, l.node.Folder.Node().Peers) || len(peers) == 0 {
		return nil
	}
	return l.node.Folder.Update(func(node *folder.Node) { node.Peers = peers })
}

// Addresses returns the addresses of the members in nodes, except this node's.
func (l *List) Addresses(nodes []directory.NodeInfo) []string {
	var peers []string
	for i := range nodes {
		info := &nodes[i]
		if info.Name != l.node.Name && info.Joined() && info.Address != "" && len(peers) < folder.MaxPeers {
			peers = append(peers, info.Address)
		}
	}
	return peers
}

// Saved returns the nodes in members.json, verified or not. ok is false without that file.
func (l *List) Saved() (nodes []directory.NodeInfo, ok bool) {
	if m := l.saved.Load(); m != nil {
		return m.Nodes, true
	}
	return nil, false
}

// Pinned returns a node's TLS key digest from members.json, even if the MAC is unverified: anybody who
// can write that file could also replace the root certificate.
func (l *List) Pinned(name string) (key [32]byte, ok bool) {
	m := l.saved.Load()
	if m == nil {
		return key, false
	}
	info, _ := m.node(name)
	return info.Key, info.Key != directory.Digest{}
}

// Registered returns a node's registration from the directory, or from a verified members.json if
// that is newer.
func (l *List) Registered(name string) (directory.NodeInfo, bool) {
	view := l.node.Cluster.Directory()
	if m := l.saved.Load(); m != nil && m.verified && m.Epoch > view.Epoch {
		return m.node(name)
	}
	return view.Node(name)
}

// Known returns the registered nodes, from the directory or from members.json, whichever is newer.
// The list is unverified while this node is sealed.
func (l *List) Known() []directory.NodeInfo {
	view := l.node.Cluster.Known()
	if m := l.saved.Load(); m != nil && m.Epoch > view.Epoch {
		return m.Nodes
	}
	return view.Nodes
}

// HandoverWindow returns how long after its previous incarnation ended a node gets the keys without
// an admission.
func (l *List) HandoverWindow() time.Duration {
	view := l.node.Cluster.Directory()
	seconds := view.Settings.HandoverSec
	if m := l.saved.Load(); m != nil && m.verified && m.Epoch > view.Epoch {
		seconds = m.Window
	}
	if seconds == 0 {
		seconds = directory.DefaultHandover
	}
	return time.Duration(seconds) * time.Second
}

// Advertised returns the address that other nodes dial, or "" to use the listener's address. A host name
// in Listen stays a name, unless this node is registered with an IP address.
func (l *List) Advertised() string {
	conf := l.node.Network
	address, err := self.DialAddress(conf)
	if conf.Advertise != "" || err != nil {
		return conf.Advertise
	}
	if m := l.saved.Load(); m != nil {
		info, _ := m.node(l.node.Name)
		if host, _, _ := net.SplitHostPort(info.Address); info.Address != address && net.ParseIP(host) != nil {
			return ""
		}
	}
	return address
}

// AnswerTimeout is how long a node has to answer a dial.
const AnswerTimeout = 2 * time.Second

// PingAddress reports whether a node's registered incarnation answers now.
func (l *List) PingAddress(ctx context.Context, info *directory.NodeInfo) bool {
	incarnation, there := l.Probe(ctx, info)
	return there && incarnation == info.Incarnation
}

// Probe returns the incarnation of a node if it answers at its registered address, sealed or not.
func (l *List) Probe(ctx context.Context, info *directory.NodeInfo) (incarnation string, there bool) {
	ctx, cancel := context.WithTimeout(ctx, AnswerTimeout)
	defer cancel()
	who, err := l.node.Cluster.Identify(ctx, info.Address)
	return who.Incarnation, err == nil && who.Node == info.Name
}
