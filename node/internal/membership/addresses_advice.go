package membership

import (
	"cmp"
	"fmt"
	"strings"

	"cloakroom/cluster/directory"
	"cloakroom/node/stage"
)

// SetAddressCommand is the start of the command that names new addresses. NAME=HOST:PORT follows.
const SetAddressCommand = "cloakroom nodes set-address "

// Advice returns advice about nodes that are not at their registered addresses and need a person's
// consent, or "".
func (b *AddressBook) Advice() string {
	at := b.node.Stage.Get()
	if at < stage.Sealed || at == stage.Removed {
		return ""
	}
	var facts, pairs []string
	left, own := b.LeftAddress(), b.node.Cluster.Addr()
	if left != "" {
		facts = append(facts, fmt.Sprintf("this node is registered at %s and runs at %s", left, own))
	}
	if at < stage.Starting {
		if left == "" {
			return ""
		}
		return facts[0] + ". Put cluster.advertise back, or run this at a node that has the keys (unseal one if none has): " + SetAddressCommand + b.node.Name + "=" + own
	}
	claimed := b.claimed()
	for _, info := range b.members.Known() {
		if info.Name == b.node.Name || !info.Joined() {
			continue
		}
		if now := b.AsksFrom(&info); now != "" {
			facts = append(facts, fmt.Sprintf("%s is registered at %s and asks for the keys from %s", info.Name, info.Address, now))
			pairs = append(pairs, info.Name+"="+now)
			if needs := b.MoveNeeds(&info); needs != "" {
				facts = append(facts, "only the "+needs+" has yet to agree")
			}
		} else if left != "" && claimed[info.Name] == "" && !b.hasContact(info.Name) {
			facts = append(facts, fmt.Sprintf("%s is not found at %s", info.Name, cmp.Or(b.orderFor(&info).Address, info.Address)))
			pairs = append(pairs, info.Name+"=HOST:PORT")
		}
	}
	if len(pairs) == 0 {
		return ""
	}
	who := "an operator and a custodian each run"
	if b.node.Cluster.Known().Settings.SinglePerson {
		who = "run"
	}
	return fmt.Sprintf("%s. If you moved these nodes, %s this at %s: %s%s", strings.Join(facts, "; "), who, b.node.Name, SetAddressCommand, strings.Join(pairs, " "))
}

// AsksFrom returns the address from which a silent node asks for the keys. It returns "" if that address
// is the registered one, or is already agreed or known.
func (b *AddressBook) AsksFrom(info *directory.NodeInfo) string {
	now := b.claimed()[info.Name]
	if now == info.Address || !info.Joined() || b.node.Cluster.Alive(info.Name) || b.Agreed(info, now) || now == b.FoundAt(info.Name) {
		return ""
	}
	return now
}

// MoveNeeds returns the role that must still agree to the address from which a node asks for the keys:
// "operator" or "custodian". It returns "" if neither has agreed yet, or both have.
func (b *AddressBook) MoveNeeds(info *directory.NodeInfo) string {
	if o := b.orderFor(info); o.Address != "" && o.Address == b.AsksFrom(info) {
		return o.lacks()
	}
	return ""
}

// Unreached returns the silent members that have not proven to this node, since it started, that they
// have the keys.
func (b *AddressBook) Unreached() (names []string) {
	for _, info := range b.members.Known() {
		if info.Name != b.node.Name && info.Joined() && !b.node.Cluster.Alive(info.Name) && !b.hasContact(info.Name) {
			names = append(names, info.Name)
		}
	}
	return names
}

// OnlyMember reports whether this node knows of no other member of its cluster.
func (b *AddressBook) OnlyMember() bool {
	if nodes := b.members.Known(); len(nodes) > 0 {
		return len(b.members.Addresses(nodes)) == 0
	}
	return len(b.Others()) == 0
}

func (b *AddressBook) hasContact(name string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.contacts[name].Own != ""
}
