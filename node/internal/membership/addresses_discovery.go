package membership

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/wire"
	"cloakroom/internal/wait"
)

// findInterval is how often a node with the keys looks for silent nodes.
const findInterval = 2 * time.Second

// announcement is an address that a caller has given as its own. The caller has proven only a node's TLS key.
type announcement struct {
	address string
	at      time.Duration // uptime at which the announcement was made
}

// announcementTTL is how long an announcement is valid. The node repeats it, but may first wait for many
// dead addresses.
const announcementTTL = time.Minute

// maxAnnouncements bounds the announcements that are remembered. Only a node with a certificate can make one.
const maxAnnouncements = 1 << 10

// contact holds the addresses reported by a node that has proven that it has the cluster's keys.
type contact struct {
	wire.Addresses
	boot uint64
	key  directory.Digest
}

// Run looks for nodes that may have moved, and logs advice about them, until ctx ends.
func (b *AddressBook) Run(ctx context.Context) {
	var before, logged string
	wait.Every(ctx, findInterval, func() {
		if b.keys.Present() {
			var calls sync.WaitGroup
			for _, addr := range b.searchAddresses() {
				calls.Go(func() { b.call(ctx, addr) }) // bounded by its own timeout
			}
			calls.Wait()
		}
		advice := b.Advice()
		if advice == before && advice != logged { // log only advice that has lasted for two rounds
			if logged = advice; advice != "" {
				b.node.Logger.Warn("addresses have changed: " + advice)
			}
		}
		before = advice
	})
}

// searchAddresses returns the addresses at which a silent node may be.
func (b *AddressBook) searchAddresses() []string {
	var addrs []string
	taken, missing := []string{"", b.node.Cluster.Addr()}, false
	for _, info := range b.members.Known() {
		switch {
		case info.Name == b.node.Name:
			addrs = append(addrs, info.Address) // another node may listen at this node's registered address now
		case b.node.Cluster.Alive(info.Name):
			taken = append(taken, info.Address)
		case info.Joined():
			missing = true
			addrs = append(addrs, info.Address, b.MovedTo(info.Name), b.orderFor(&info).Address)
		}
	}
	if !missing {
		return nil
	}
	b.mu.Lock()
	for _, m := range b.contacts {
		addrs = append(append(addrs, m.Own), m.Others...)
	}
	b.mu.Unlock()
	slices.Sort(addrs)
	return slices.DeleteFunc(slices.Compact(addrs), func(addr string) bool { return slices.Contains(taken, addr) })
}

// call exchanges addresses with the node at addr. If that node is sealed, call only tells it where to
// ask for the keys.
func (b *AddressBook) call(ctx context.Context, addr string) {
	ctx, cancel := context.WithTimeout(ctx, 2*AnswerTimeout)
	defer cancel()
	body, who, err := b.node.Cluster.AskKeyHolder(ctx, addr, wire.ExchangeAddresses, b.knownAddresses())
	if err == nil {
		err = b.noteContact(who, body)
	} else if errors.Is(err, cluster.ErrRefused) {
		_, _, err = b.node.Cluster.AskAt(ctx, addr, wire.OfferKeys, (&wire.Addresses{Own: b.node.Cluster.Addr()}).Append(nil))
	}
	if err != nil {
		b.node.Logger.Debug("no node found", "at", addr, "error", err)
	}
}

// knownAddresses returns the body of an ExchangeAddresses call: this node's address and those of the other nodes.
func (b *AddressBook) knownAddresses() []byte {
	nodes := slices.Clone(b.members.Known())
	for i := range nodes {
		if addr := b.contactAddress(&nodes[i]); addr != "" {
			nodes[i].Address = addr
		}
	}
	others := b.members.Addresses(nodes)
	return (&wire.Addresses{Own: b.node.Cluster.Addr(), Others: others[:min(len(others), wire.MaxPeers)]}).Append(nil)
}

// ServeExchange exchanges addresses with a node that has proven that it has the cluster's keys.
func (b *AddressBook) ServeExchange(_ context.Context, from cluster.Peer, body []byte) ([]byte, error) {
	if b.node.Stage.Unsealed() != nil {
		return nil, cloakroom.ErrUnavailable
	}
	if err := b.noteContact(from, body); err != nil {
		return nil, err
	}
	return b.knownAddresses(), nil
}

func (b *AddressBook) noteContact(with cluster.Peer, body []byte) error {
	m := contact{boot: with.Boot, key: with.Key}
	if err := m.Decode(body); err != nil {
		return err
	}
	if b.notPeer(with.Node) {
		return cloakroom.ErrDenied
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	maps.DeleteFunc(b.contacts, func(name string, _ contact) bool { return b.notPeer(name) })
	b.contacts[with.Node] = m
	return nil
}

// notPeer reports whether name is this node's own, or is no member's. While the member list is
// unknown, every other name passes.
func (b *AddressBook) notPeer(name string) bool {
	nodes := b.members.Known()
	return name == b.node.Name || len(nodes) > 0 && !slices.ContainsFunc(nodes, func(info directory.NodeInfo) bool { return info.Name == name && info.Joined() })
}

// contactAddress returns the address at which a node has made contact with a higher boot number than its registered
// one, or "".
func (b *AddressBook) contactAddress(info *directory.NodeInfo) string {
	b.mu.Lock()
	defer b.mu.Unlock()
	if m := b.contacts[info.Name]; m.boot > info.Boot && m.key == info.Key {
		return m.Own
	}
	return ""
}

// FoundAt returns the address at which to dial a node until the directory has its new one, or "".
func (b *AddressBook) FoundAt(name string) string {
	info, _ := b.node.Cluster.Known().Node(name)
	if addr := b.contactAddress(&info); addr != "" {
		return addr
	}
	return b.MovedTo(name)
}

// ContactAddresses returns the addresses of the nodes that have proven that they have the keys.
func (b *AddressBook) ContactAddresses() (addrs []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, m := range b.contacts {
		addrs = append(addrs, m.Own)
	}
	return addrs
}

// ServeOffer records the address at which another member offers to be asked for the keys.
func (b *AddressBook) ServeOffer(_ context.Context, from cluster.Peer, body []byte) ([]byte, error) {
	var said wire.Addresses
	if err := said.Decode(body); err != nil {
		return nil, err
	}
	if b.notPeer(from.Node) {
		return nil, cloakroom.ErrDenied // a removed node must not unseal the cluster
	}
	if !b.keys.Present() && !from.Waiting {
		b.NoteAnnouncement(from.Node, said.Own)
	}
	return nil, nil
}

// NoteAnnouncement records the address that a node has given as its own.
func (b *AddressBook) NoteAnnouncement(name, address string) {
	if name == b.node.Name || !directory.ValidAddress(address) {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.announcements) >= maxAnnouncements {
		clear(b.announcements)
	}
	b.announcements[name] = announcement{address: address, at: b.node.Uptime()}
}

// announced returns the recent announcements, by node.
func (b *AddressBook) announced() map[string]string {
	b.mu.Lock()
	defer b.mu.Unlock()
	recent := map[string]string{}
	for name, c := range b.announcements {
		if b.node.Uptime()-c.at < announcementTTL {
			recent[name] = c.address
		}
	}
	return recent
}
