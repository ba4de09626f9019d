package entry

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/wire"
)

// SetMoved replaces the configured new addresses of other nodes (cluster.moved), by node name.
func (d *Door) SetMoved(addresses map[string]string) {
	addresses = maps.Clone(addresses)
	delete(addresses, d.cfg.Name)
	d.moved.Store(&addresses)
}

// movedTo returns the new address of a node, "" if none was given.
func (d *Door) movedTo(name string) string { return (*d.moved.Load())[name] }

// withMoved returns the configured new addresses, followed by the known ones, which may be slow to fail.
func (d *Door) withMoved(known []string) []string {
	all := slices.Sorted(maps.Values(*d.moved.Load()))
	for _, addr := range known {
		if !slices.Contains(all, addr) {
			all = append(all, addr)
		}
	}
	return all
}

// logMoves logs the addresses that differ from the registered ones, so that custodians can see where
// the keys will go.
func (d *Door) logMoves() {
	m := d.savedMembers.Load()
	if m == nil || len(d.addresses(m.Nodes)) == 0 {
		return
	}
	for _, info := range m.Nodes {
		if now := d.cluster.Addr(); info.Name == d.cfg.Name && now != info.Address {
			d.cfg.Logger.Info("this node is registered at another address: it gets the keys after '"+setAddress+info.Name+"="+now+"'",
				"registered", info.Address, "now", now)
		}
		if now := d.movedTo(info.Name); now != "" && now != info.Address {
			d.cfg.Logger.Warn("cluster.moved names a new address: an unseal lets the node have the keys there", "node", info.Name, "registered", info.Address, "now", now)
		}
	}
}

// mayMove decides a request for the keys from a node that is not at its registered address. A copied folder
// looks the same, so two people must agree. Either an operator and a custodian have both named the address,
// or cluster.moved names it and custodians have admitted the node or unsealed this one.
func (d *Door) mayMove(ctx context.Context, from cluster.Peer, info directory.NodeInfo, to string) (wire.Verdict, string) {
	if !directory.ValidAddress(to) {
		return wire.Unreadable, "its address is not host:port"
	}
	agreed := d.agreed(&info, to)
	if !agreed && to != d.movedTo(info.Name) {
		return wire.Differs, fmt.Sprintf("the node is registered at %s and says it is at %s. If you moved it, run at a node that has the keys: %s%s=%s", info.Address, to, setAddress, info.Name, to)
	}
	if life, there := d.listener(ctx, &info); there && life != from.Incarnation {
		return wire.Alive, fmt.Sprintf("a node called %s still runs at %s: has its folder been copied?", info.Name, info.Address)
	}
	info.Address = to
	if verdict, text := d.dialBack(ctx, from, &info); verdict != wire.Granted {
		return verdict, text
	}
	if !agreed && !admitted(&info, d.cluster.Now()) && !d.unsealedWithin(d.handoverWindow()) {
		return wire.Unadmitted, admitText(&info)
	}
	return wire.Granted, ""
}

// agreed reports whether an operator and a custodian have named that address for a node.
func (d *Door) agreed(info *directory.NodeInfo, address string) bool {
	o := d.orderFor(info)
	return o.Address == address && o.lacks() == ""
}

// unsealedWithin reports whether this node got its keys from an unseal less than window ago.
func (d *Door) unsealedWithin(window time.Duration) bool {
	had := d.keyState.Load()
	return had != nil && had.byCustodians && d.cfg.Uptime()-had.at < window
}
