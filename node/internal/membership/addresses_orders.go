package membership

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/sysapi"
)

// Consent says in which roles a caller agrees to new addresses.
type Consent struct {
	Operator, Custodian string // the caller's name, in each role that the caller has
}

// orderTTL is how long a node has to start at its new address.
const orderTTL = time.Hour

// moveOrder is a new address that people have named for the next start of one node.
type moveOrder struct {
	Consent
	Address     string
	key         directory.Digest
	incarnation string        // the incarnation that was registered at the time
	at          time.Duration // uptime at which the order was given
}

// lacks returns the role whose consent is missing: "operator", "custodian" or "".
func (o moveOrder) lacks() string {
	switch {
	case o.Operator == "":
		return "operator"
	case o.Custodian == "":
		return "custodian"
	}
	return ""
}

// holds reports whether the order is recent, and the node has not started since.
func (o moveOrder) holds(info *directory.NodeInfo, now time.Duration) bool {
	return o.key == info.Key && o.incarnation == info.Incarnation && now-o.at < orderTTL
}

// orderFor returns the valid order for a node, or the zero order.
func (b *AddressBook) orderFor(info *directory.NodeInfo) moveOrder {
	b.mu.Lock()
	defer b.mu.Unlock()
	if o := b.orders[info.Name]; o.holds(info, b.node.Uptime()) {
		return o
	}
	return moveOrder{}
}

// SetAddresses records a caller's consent to new addresses, given by node name. It records all or none.
// This node gives the keys at an address that an operator and a custodian have both named. Naming a node's
// registered address cancels an earlier order. record writes the audit entry for one node.
func (b *AddressBook) SetAddresses(consent Consent, addresses map[string]string, record func(name string) error) ([]sysapi.Move, error) {
	if !b.keys.MayGive() {
		return nil, cloakroom.Because(cloakroom.ErrStarting, "this node cannot give the keys yet: ask a ready node, or the one that was unsealed")
	}
	var nodes []directory.NodeInfo
	taken := map[string]bool{}
	for _, name := range slices.Sorted(maps.Keys(addresses)) {
		info, err := b.checkAddress(name, addresses[name])
		if err != nil {
			return nil, err
		}
		if taken[addresses[name]] {
			return nil, cloakroom.Because(cloakroom.ErrMalformed, "two nodes cannot both be at "+addresses[name])
		}
		if err := record(name); err != nil {
			return nil, err
		}
		nodes, taken[addresses[name]] = append(nodes, info), true
	}
	moves := make([]sysapi.Move, len(nodes))
	for i := range nodes {
		m := &moves[i]
		*m = sysapi.Move{Node: nodes[i].Name, Registered: nodes[i].Address, Address: addresses[nodes[i].Name]}
		m.Needs = b.noteOrder(consent, &nodes[i], m.Address)
		b.node.Logger.Info("an address was named for a node", "node", m.Node, "registered", m.Registered, "now", m.Address, "needs", m.Needs)
	}
	return moves, nil
}

func (b *AddressBook) checkAddress(name, address string) (directory.NodeInfo, error) {
	info, there := b.members.Registered(name)
	host, _, _ := net.SplitHostPort(address)
	switch {
	case !cloakroom.ValidName(name) || !directory.ValidAddress(address) || net.ParseIP(host).IsUnspecified():
		return info, cloakroom.Because(cloakroom.ErrMalformed, "want the name of a node, and the host:port at which others reach its cluster port")
	case !there || info.State == directory.Removed:
		return info, cloakroom.Because(cloakroom.ErrNoNode, "the cluster has no node called "+name)
	case name == b.node.Name && address != b.node.Cluster.Addr():
		return info, cloakroom.Because(cloakroom.ErrConflict, fmt.Sprintf("this is %s itself, and it runs at %s: tell another node where it moves to", name, b.node.Cluster.Addr()))
	}
	return info, nil
}

// noteOrder records the consent, and returns the role whose consent is still missing.
func (b *AddressBook) noteOrder(consent Consent, info *directory.NodeInfo, address string) (lacks string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if info.Name == b.node.Name || address == info.Address {
		delete(b.orders, info.Name)
		return ""
	}
	o, now := b.orders[info.Name], b.node.Uptime()
	if o.Address != address || !o.holds(info, now) || consent.Operator == consent.Custodian {
		o = moveOrder{Address: address, key: info.Key, incarnation: info.Incarnation, at: now}
	}
	o.Operator, o.Custodian = cmp.Or(consent.Operator, o.Operator), cmp.Or(consent.Custodian, o.Custodian)
	b.orders[info.Name] = o
	return o.lacks()
}

// Agreed reports whether an operator and a custodian have named that address for a node.
func (b *AddressBook) Agreed(info *directory.NodeInfo, address string) bool {
	o := b.orderFor(info)
	return o.Address == address && o.lacks() == ""
}
