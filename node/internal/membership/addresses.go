package membership

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"cloakroom/node/internal/keys"
	"cloakroom/node/internal/self"
)

// AddressBook holds the addresses that this node knows besides those in the directory.
type AddressBook struct {
	node    *self.Node
	keys    *keys.Manager
	members *List
	moved   atomic.Pointer[map[string]string] // see SetMoved

	mu            sync.Mutex // guards the maps, whose keys are node names
	announcements map[string]announcement
	contacts      map[string]contact
	orders        map[string]moveOrder
}

// SetMoved replaces the configured new addresses of other nodes (cluster.moved), by node name.
func (b *AddressBook) SetMoved(addresses map[string]string) {
	addresses = maps.Clone(addresses)
	delete(addresses, b.node.Name)
	b.moved.Store(&addresses)
}

// MovedTo returns the new address of a node, "" if none was given.
func (b *AddressBook) MovedTo(name string) string { return (*b.moved.Load())[name] }

// withMoved returns the configured new addresses, followed by the known ones, which may be slow to fail.
func (b *AddressBook) withMoved(known []string) []string {
	all := slices.Sorted(maps.Values(*b.moved.Load()))
	for _, addr := range known {
		if !slices.Contains(all, addr) {
			all = append(all, addr)
		}
	}
	return all
}

// LogMoves logs the addresses that differ from the registered ones, so that custodians can see where
// the keys will go.
func (b *AddressBook) LogMoves() {
	saved, _ := b.members.Saved()
	if len(b.members.Addresses(saved)) == 0 {
		return
	}
	for _, info := range saved {
		if now := b.node.Cluster.Addr(); info.Name == b.node.Name && now != info.Address {
			b.node.Logger.Info("this node is registered at another address: it gets the keys after '"+SetAddressCommand+info.Name+"="+now+"'",
				"registered", info.Address, "now", now)
		}
		if now := b.MovedTo(info.Name); now != "" && now != info.Address {
			b.node.Logger.Warn("cluster.moved names a new address: an unseal lets the node have the keys there", "node", info.Name, "registered", info.Address, "now", now)
		}
	}
}

// Others returns the addresses at which other nodes may be found.
func (b *AddressBook) Others() []string {
	if b.node.Cluster != nil {
		if peers := b.members.Addresses(b.node.Cluster.Directory().Nodes); len(peers) > 0 {
			return b.withMoved(peers)
		}
	}
	if b.node.Folder == nil {
		return nil
	}
	return b.withMoved(b.node.Folder.Node().Peers)
}

// Givers lists where to ask for the keys: first the addresses that callers have announced,
// then the known ones, then the one that this node has left.
func (b *AddressBook) Givers(known []string) []string {
	var all []string
	for _, addr := range slices.Concat(slices.Sorted(maps.Values(b.announced())), known, []string{b.LeftAddress()}) {
		if addr != "" && addr != b.node.Cluster.Addr() && !slices.Contains(all, addr) {
			all = append(all, addr)
		}
	}
	return all
}

// LeftAddress returns this node's registered address, if it runs at another one.
func (b *AddressBook) LeftAddress() string {
	for _, info := range b.members.Known() {
		if info.Name == b.node.Name && info.Joined() && info.Address != b.node.Cluster.Addr() {
			return info.Address
		}
	}
	return ""
}
