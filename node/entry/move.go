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

// SetMoved replaces the new addresses of nodes, by name, that an operator has given this node.
func (d *Door) SetMoved(addresses map[string]string) {
	addresses = maps.Clone(addresses)
	delete(addresses, d.cfg.Name)
	d.moved.Store(&addresses)
}

// movedTo returns the new address of a node, "" if none was given.
func (d *Door) movedTo(name string) string { return (*d.moved.Load())[name] }

// withMoved puts the new addresses before known ones, which may take long to fail.
func (d *Door) withMoved(known []string) []string {
	all := slices.Sorted(maps.Values(*d.moved.Load()))
	for _, addr := range known {
		if !slices.Contains(all, addr) {
			all = append(all, addr)
		}
	}
	return all
}

// tellOfMoves logs the addresses that differ from the registered ones. Custodians can
// read there where the keys will go.
func (d *Door) tellOfMoves() {
	m := d.remembered.Load()
	if m == nil || len(d.addresses(m.Nodes)) == 0 {
		return
	}
	for _, info := range m.Nodes {
		if now := d.cluster.Addr(); info.Name == d.cfg.Name && now != info.Address {
			d.cfg.Logger.Warn("this node is registered at another address: every node needs the new addresses in cluster.moved, or put cluster.advertise back",
				"registered", info.Address, "now", now)
		}
		if now := d.movedTo(info.Name); now != "" && now != info.Address {
			d.cfg.Logger.Warn("cluster.moved names a new address: an unseal lets the node have the keys there", "node", info.Name, "registered", info.Address, "now", now)
		}
	}
}

// mayMove decides about the keys for a node that is not at its registered address. A
// copied folder looks just the same, so it takes two acts of people: an operator has
// named the address here, and custodians have admitted the node or unsealed this one.
func (d *Door) mayMove(ctx context.Context, from cluster.Peer, info directory.NodeInfo, to string) (wire.Verdict, string) {
	if to == "" || to != d.movedTo(info.Name) {
		return wire.Differs, fmt.Sprintf("the node is registered at %s and says it is at %s: put cluster.advertise back, or name the new address in cluster.moved on the other nodes", info.Address, to)
	}
	if life, there := d.listener(ctx, &info); there && life != from.Life {
		return wire.Alive, fmt.Sprintf("a node called %s still runs at %s: has its folder been copied?", info.Name, info.Address)
	}
	info.Address = to
	if verdict, text := d.isThere(ctx, from, &info); verdict != wire.Granted {
		return verdict, text
	}
	if !admitted(&info, d.cfg.Now()) && !d.unsealedWithin(d.handoverWindow()) {
		return wire.Unadmitted, admitText(&info)
	}
	return wire.Granted, ""
}

// unsealedWithin reports whether custodians brought this node its keys that recently.
func (d *Door) unsealedWithin(window time.Duration) bool {
	had := d.keyed.Load()
	return had != nil && had.byPeople && d.cfg.Uptime()-had.at < window
}
